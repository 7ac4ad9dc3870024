package replay

// Successor returns the lineage with the newest snapshot, if the catalog also has the named lineage and that one is older.
// Otherwise, it returns nil. Only the members' clocks relate two lineages, so the result may be an unrelated cluster.
func (c Catalog) Successor(name string) *Lineage {
	if c.Find(name) == nil || c[len(c)-1].Name == name {
		return nil
	}
	return c[len(c)-1]
}
