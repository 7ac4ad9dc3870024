// Command memberlist gossips with the default settings, which use the host name and the machine's private address. It prints
// the members that it sees. On a client, it does nothing.
package main

import (
	"fmt"
	"log"
	"os"
	"slices"
	"time"

	"libraries/kv"

	"github.com/hashicorp/memberlist"
)

func main() {
	if kv.Must(os.Hostname())[0] == 'c' {
		time.Sleep(time.Hour)
	}
	hosts := os.Args[2:]
	list := kv.Must(memberlist.Create(memberlist.DefaultLANConfig()))
	for range time.Tick(500 * time.Millisecond) {
		if list.NumMembers() < len(hosts) {
			if _, err := list.Join(hosts); err != nil {
				log.Print(err)
			}
		}
		var members []string
		for _, member := range list.Members() {
			members = append(members, member.Name+"="+member.Addr.String())
		}
		slices.Sort(members)
		fmt.Println("members", members)
	}
}
