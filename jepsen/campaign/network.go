//go:build linux

package campaign

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"holdfast/jepsen/process"
)

// network connects the nodes through a bridge in the hub namespace, from which clients also connect.
type network struct {
	hub        *process.Namespace // nil if the nodes use loopback ports
	namespaces []*process.Namespace
	nameServer net.PacketConn // nil unless peers are addressed by name
	delay      time.Duration  // of the packets that a node sends
	links      []*process.Link
}

const (
	hubHost  = "10.0.0.254"
	peerPort = "2380"
)

// isolate creates the hub. If it fails, nodes use loopback ports.
func (w *network) isolate(ctx context.Context) error {
	hub, err := process.NewNamespace()
	if err != nil {
		return err
	}
	w.namespaces = append(w.namespaces, hub)
	if err := hub.Run(ctx, "link add br0 type bridge\naddr add "+hubHost+"/24 dev br0\nlink set br0 up\nlink set lo up",
		"ip", "-batch", "-"); err != nil {
		return err
	}
	if err := hub.Run(ctx, "add table ip probe", "nft", "-f", "-"); err != nil {
		return err
	}
	w.hub = hub
	return nil
}

// attach assigns a node its process, namespace and addresses.
func (w *network) attach(ctx context.Context, cfg *Config, n *node, name string) (err error) {
	if w.hub == nil {
		n.Node, err = process.New(cfg.Program, cfg.Dir, name)
		return err
	}
	n.Node = process.NewAt(cfg.Program, cfg.Dir, name, fmt.Sprint("10.0.0.", len(w.namespaces)))
	if n.namespace, err = process.NewNamespace(); err != nil {
		return err
	}
	w.namespaces = append(w.namespaces, n.namespace)
	n.Wrapper = n.namespace.Command()
	device := "to-" + n.Name
	if err := w.connect(ctx, device, n.namespace); err != nil {
		return err
	}
	if err := w.hub.Run(ctx, "link set dev "+device+" master br0 up", "ip", "-batch", "-"); err != nil {
		return err
	}
	return n.namespace.Run(ctx, "addr add "+n.Host+"/24 dev eth0\nlink set eth0 up\nlink set lo up", "ip", "-batch", "-")
}

// connect creates a device in the hub that is connected to eth0 in ns.
func (w *network) connect(ctx context.Context, device string, ns *process.Namespace) error {
	if w.delay == 0 {
		return w.hub.Run(ctx, "link add name "+device+" type veth peer name eth0 netns "+ns.Path(), "ip", "-batch", "-")
	}
	link, err := process.NewLink(w.hub, device, ns, "eth0", w.delay)
	if err == nil {
		w.links = append(w.links, link)
	}
	return err
}

func (w *network) close() (err error) {
	if w.nameServer != nil {
		err = w.nameServer.Close()
	}
	for _, link := range w.links {
		err = errors.Join(err, link.Close())
	}
	for _, ns := range w.namespaces {
		err = errors.Join(err, ns.Close())
	}
	return err
}
