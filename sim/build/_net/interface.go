//go:build wasip1

package net

import (
	"context"
	"os"
)

const (
	simLoopbackIndex = 1
	simEthernetIndex = 2
)

// simInterfaces returns the interface with the given index, or all if it is 0.
func simInterfaces(index int) ([]Interface, error) {
	ip, err := simOwnIP()
	if err != nil {
		return nil, err
	}
	all := []Interface{
		{Index: simLoopbackIndex, Name: "lo", MTU: 65536, Flags: FlagUp | FlagRunning | FlagLoopback},
		{Index: simEthernetIndex, Name: "eth0", MTU: 1500, Flags: FlagUp | FlagRunning, HardwareAddr: append(HardwareAddr{2, 0}, ip.To4()...)},
	}
	if index > 0 {
		return all[min(index-1, len(all)):min(index, len(all))], nil
	}
	return all, nil
}

// simInterfaceAddrs returns the addresses of an interface, or of all if it is nil.
func simInterfaceAddrs(ifi *Interface) (addrs []Addr, err error) {
	ip, err := simOwnIP()
	if err != nil {
		return nil, err
	}
	if ifi == nil || ifi.Index == simLoopbackIndex {
		addrs = append(addrs, &IPNet{IP: IPv4(127, 0, 0, 1), Mask: CIDRMask(8, 32)})
	}
	if ifi == nil || ifi.Index == simEthernetIndex {
		addrs = append(addrs, &IPNet{IP: ip, Mask: CIDRMask(16, 32)})
	}
	return addrs, nil
}

func simOwnIP() (IP, error) {
	name, err := os.Hostname()
	if err != nil {
		return nil, err
	}
	addrs, err := simLookupIP(context.Background(), name)
	if err != nil {
		return nil, err
	}
	return addrs[0].IP, nil
}
