package access_test

import (
	"fmt"

	"holdfast/kernel/access"
)

func Example() {
	a := new(access.Access).
		WithRole(access.Role{Name: "app", Read: []string{"/app/*"}}).
		WithUser(access.User{Name: "ann", Roles: []string{"app"}})

	roles := a.User("ann").AllRoles()
	fmt.Println(a.MayRead(roles, "/app/color").Self, a.MayWrite(roles, "/app/color").Self)
	// Output: true false
}
