package auth

import "holdfast/kernel"

// GuestAccess summarizes which keys are accessible without credentials. Each field is "all", "some" or "none". It
// contains no paths, so it is safe to disclose.
type GuestAccess struct {
	Read  string `json:"read"`
	Write string `json:"write"`
}

// GuestAccessOf summarizes the guest role. It returns nil while authentication is off.
func GuestAccessOf(a *kernel.Access) *GuestAccess {
	if !a.Enabled {
		return nil
	}
	guest := a.Role(kernel.GuestRole)
	if guest == nil {
		guest = new(kernel.Role)
	}
	extent := func(atRoot kernel.Scope, patterns []string) string {
		switch {
		case atRoot.Below:
			return "all"
		case len(patterns) > 0:
			return "some"
		}
		return "none"
	}
	return &GuestAccess{
		Read:  extent(a.MayRead(guestRoles, "/"), guest.Read),
		Write: extent(a.MayWrite(guestRoles, "/"), guest.Write),
	}
}
