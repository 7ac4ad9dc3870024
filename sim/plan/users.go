package plan

// StartsClosed reports whether the initial members have a setting that enables authentication before they serve a client.
func (p *Plan) StartsClosed() bool { return (p.InitialPassword || p.UsersFile) && p.mayStartClosed() }

// mayStartClosed reports whether the clients have credentials, or the operator of a formation can disable authentication. The
// bootstrap API rejects a server that expects authentication.
func (p *Plan) mayStartClosed() bool {
	return (p.HasUsers() || p.Forms()) && p.Formation.Mode != FormHTTP
}

// HasInitialPassword reports whether p.InitialPassword applies. A users file replaces it.
func (p *Plan) HasInitialPassword() bool { return p.StartsClosed() && !p.UsersFile }

// HasUsersFile reports whether p.UsersFile applies. Unless the cluster starts closed, a member gets the setting only when it starts
// after the cluster was created. The earlier version of a mixed-version run has no such setting.
func (p *Plan) HasUsersFile() bool {
	return p.UsersFile && p.Formation.Mode != FormHTTP && len(p.Upgrades) == 0
}
