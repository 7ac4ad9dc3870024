//go:build linux

package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"time"
)

func identity() {
	os.Args[0] = "renamed"
	equal(must(os.Hostname()), "s1")
	equal(fmt.Sprint(must(net.LookupHost("s1"))), "[10.0.0.1]")
	equal(fmt.Sprint(must(net.InterfaceAddrs())), "[127.0.0.1/8 10.0.0.1/16]")
	equal(fmt.Sprint(must(must(net.InterfaceByName("eth0")).Addrs())), "[10.0.0.1/16]")
	equal(must(net.InterfaceByIndex(1)).Flags&net.FlagLoopback, net.FlagLoopback)
	_, err := net.InterfaceByIndex(3)
	equal(err != nil, true)
}

// lookups requests the kinds of records that the name server does not have.
func lookups() {
	start := time.Now()
	equal(must(net.LookupCNAME("s1")), "s1.")
	_, txt := net.LookupTXT("_grpc_config.s1")
	_, _, srv := net.LookupSRV("grpclb", "tcp", "s1")
	_, mx := net.LookupMX("s1")
	_, ns := net.LookupNS("s1")
	_, ptr := net.LookupAddr("10.0.0.1")
	_, cname := net.LookupCNAME("unknown")
	for _, err := range []error{txt, srv, mx, ns, ptr, cname} {
		dns, ok := errors.AsType[*net.DNSError](err)
		equal(ok && dns.IsNotFound, true)
	}
	equal(time.Since(start) < time.Second, true) // of virtual time
}
