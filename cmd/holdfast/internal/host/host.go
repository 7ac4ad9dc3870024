package host

import (
	"bufio"
	"bytes"
	"math"
	"net"
	"os"
	"runtime"
	"slices"
	"strings"

	"holdfast/cmd/holdfast/internal/limits"
	"holdfast/internal/diskspace"
	"holdfast/node/bootstrap"

	"github.com/shirou/gopsutil/v4/host"
)

// Host implements bootstrap.Host for the local machine.
type Host struct {
	// Listen holds the IP addresses that the daemon listens on. They are reported even if they are loopback addresses.
	Listen []string
}

// Describe implements bootstrap.Host. Information that is unavailable is omitted.
func (h Host) Describe(persistent, ephemeral string) bootstrap.HostInfo {
	// GOMAXPROCS reflects the cgroup CPU limit.
	info := bootstrap.HostInfo{Cores: runtime.GOMAXPROCS(0), AvailableAddresses: h.addresses()}
	if name, err := os.Hostname(); err == nil {
		info.ShortHostname, _, _ = strings.Cut(name, ".")
	}
	if system, err := host.Info(); err == nil {
		info.UptimeSeconds = system.Uptime
		info.OSName = system.Platform
		info.OSFamily = system.PlatformFamily
		info.OSSemanticVersion = system.PlatformVersion
		info.OSVersion = strings.TrimSpace(system.Platform + " " + system.PlatformVersion)
	}
	if text, err := os.ReadFile("/etc/os-release"); err == nil {
		if name := prettyName(text); name != "" {
			info.OSVersion = name
		}
	}
	if memory := limits.ReadMemory(); memory != math.MaxUint64 {
		info.TotalMemory = memory
	}
	if space, err := diskspace.Read(persistent); err == nil {
		info.PersistentSize = float64(space.Size)
		info.PersistentFree = space.Free
	}
	if space, err := diskspace.Read(ephemeral); err == nil {
		info.EphemeralSize = float64(space.Size)
	}
	return info
}

// prettyName returns the value of PRETTY_NAME in an os-release(5) file.
func prettyName(text []byte) string {
	for lines := bufio.NewScanner(bytes.NewReader(text)); lines.Scan(); {
		if name, ok := strings.CutPrefix(lines.Text(), "PRETTY_NAME="); ok {
			return strings.Trim(name, `"'`)
		}
	}
	return ""
}

// addresses returns the machine's global unicast addresses, and the loopback addresses that the daemon listens on.
func (h Host) addresses() (list []bootstrap.Addr) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil
	}
	loopbackName := "lo"
	for _, iface := range interfaces {
		if iface.Flags&net.FlagLoopback != 0 {
			loopbackName = iface.Name
		}
		addrs, err := iface.Addrs()
		if err != nil || iface.Flags&net.FlagUp == 0 {
			continue
		}
		for _, a := range addrs {
			if ipNet, ok := a.(*net.IPNet); ok && ipNet.IP.IsGlobalUnicast() {
				list = append(list, addr(ipNet.IP, iface.Name))
			}
		}
	}
	for _, text := range h.Listen {
		ip := net.ParseIP(text)
		if ip == nil || !ip.IsLoopback() {
			continue
		}
		listed := slices.ContainsFunc(list, func(a bootstrap.Addr) bool { return a.Address == ip.String() })
		if !listed {
			list = append(list, addr(ip, loopbackName))
		}
	}
	return list
}

func addr(ip net.IP, name string) bootstrap.Addr {
	a := bootstrap.Addr{Address: ip.String(), Format: "ipv6", Interface: name, Private: ip.IsPrivate() || ip.IsLoopback()}
	if ip.To4() != nil {
		a.Format = "ipv4"
	}
	return a
}
