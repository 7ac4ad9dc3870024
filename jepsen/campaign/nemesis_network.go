//go:build linux

package campaign

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"time"

	"holdfast/jepsen/internal/values"
	"holdfast/jepsen/process"
)

const (
	// serviceTimeout bounds the wait for a write on a healthy member while a partial fault lasts.
	serviceTimeout = 20 * time.Second
	// largePacket is the size above which the nemesis "mtu" drops packets. Many of the workloads' values exceed it.
	largePacket = 600
)

// silence drops the packets of one or all connections that a member has accepted on its peer port, like a firewall
// that has lost its state. New connections work. The old ones are never healed, so the members must replace them.
func silence(ctx context.Context, in *injection) error {
	var victim *node
	var sources []string
	for _, victim = range in.shuffled(ctx, in.members()) {
		args := victim.namespace.Command("ss", "-Htn", "state", "established", "sport", peerPort)
		sockets, err := exec.CommandContext(ctx, args[0], args[1:]...).Output()
		if err != nil {
			return fmt.Errorf("list the connections of %s: %w", victim.Name, err)
		}
		for line := range strings.Lines(string(sockets)) {
			fields := strings.Fields(line)
			sources = append(sources, fields[len(fields)-1])
		}
		if len(sources) > 0 {
			break
		}
	}
	if len(sources) > 0 && in.rng.IntN(3) == 0 {
		sources = []string{sources[in.rng.IntN(len(sources))]}
	}
	// If the chosen member has accepted no connection, the victim is another member, whose role may differ.
	switch {
	case in.Role == "leader" && victim != in.victim:
		in.Role = "follower"
	case in.Role == "follower" && victim == in.nodes[0]:
		in.Role = "leader"
	}
	in.describe("the connections to %s from %v go silent", victim.Name, sources)
	var rules []string
	for _, source := range sources {
		host, port, _ := strings.Cut(source, ":")
		rules = append(rules,
			fmt.Sprintf("input ip saddr %s tcp sport %s tcp dport %s drop", host, port, peerPort),
			fmt.Sprintf("output ip daddr %s tcp dport %s tcp sport %s drop", host, port, peerPort))
	}
	if err := in.addRules(ctx, victim, rules); err != nil {
		return err
	}
	return in.expectService(ctx, victim)
}

// noConnect makes new connections to a member's peer port hang or fail. Half of the time the established ones fail too,
// because the members would otherwise not dial.
func noConnect(ctx context.Context, in *injection) error {
	victim := in.shuffled(ctx, in.members())[0]
	verdict := []string{"drop", "reject with tcp reset"}[in.rng.IntN(2)]
	which, match := "new", " tcp flags syn "
	if in.rng.IntN(2) == 0 {
		which, match = "all", " "
	}
	in.describe("%s peer connections to %s fail (%s)", which, victim.Name, verdict)
	return in.impair(ctx, victim, "input tcp dport "+peerPort+match+verdict)
}

// loseLargePackets drops the large packets that a member sends to other members, like a path with too small an MTU.
func loseLargePackets(ctx context.Context, in *injection) error {
	victim := in.shuffled(ctx, in.members())[0]
	in.describe("peer packets of more than %d bytes from %s are lost", largePacket, victim.Name)
	// The receivers drop them, because the sender's TCP would be notified of a local drop.
	rules := map[*node][]string{}
	for _, n := range in.members() {
		rules[n] = onPeerPackets("input", fmt.Sprintf("ip saddr %s meta length > %d drop", victim.Host, largePacket))
	}
	return in.filter(ctx, rules, func() error { return in.expectService(ctx, victim) })
}

// corrupt overwrites bytes in the packets of a member's peer connections. TCP does not detect it, because the kernel
// does not verify checksums on virtual links.
func corrupt(ctx context.Context, in *injection) error {
	const (
		headerBytes = 32  // a TCP header with timestamps
		maxOffset   = 255 // the limit of older kernels
		offsets     = 16
	)
	victim := in.shuffled(ctx, in.members())[0]
	in.describe("bytes change on the peer connections of %s", victim.Name)
	var rules []string
	for range offsets {
		offset := headerBytes + in.rng.IntN(maxOffset-headerBytes)
		digit := '0' + in.rng.IntN(10)
		rule := fmt.Sprintf("tcp doff %d numgen random mod 100 0 @th,%d,8 set %d", headerBytes/4, 8*offset, digit)
		rules = slices.Concat(rules, onPeerPackets("input", rule), onPeerPackets("output", rule))
	}
	return in.impair(ctx, victim, rules...)
}

// onPeerPackets applies rule to the peer connections in a chain, whichever side dialed them.
func onPeerPackets(chain, rule string) []string {
	return []string{chain + " tcp sport " + peerPort + " " + rule, chain + " tcp dport " + peerPort + " " + rule}
}

// impair applies rules to one member for a while, and checks that the others keep serving.
func (in *injection) impair(ctx context.Context, victim *node, rules ...string) error {
	return in.filter(ctx, map[*node][]string{victim: rules}, func() error { return in.expectService(ctx, victim) })
}

// expectService lets a fault take effect, and then requires every member but the victim to serve a large write. It
// omits the check if these members are not a majority, or if they may have other faults. A production run measures
// the pause instead.
func (in *injection) expectService(ctx context.Context, victim *node) error {
	process.Sleep(ctx, in.longDuration())
	if in.cfg.Overlap > 1 || in.cfg.Nodes < 3 || in.cfg.Production {
		return nil
	}
	healthy := slices.DeleteFunc(slices.Clone(in.members()), func(n *node) bool { return n == victim })
	err := each(healthy, func(n *node) error {
		return retryFor(ctx, serviceTimeout, func(ctx context.Context) error {
			write := in.write("/probe/" + n.Name)
			write.Arg = values.Long(write.Arg, 2*largePacket)
			write = in.do(ctx, n, write)
			return failure(&write)
		})
	})
	if err != nil && ctx.Err() == nil {
		in.abort("availability", fmt.Errorf("%s: %w", in.Detail, err))
	}
	return err
}

// filter applies nftables rules to nodes while it calls during.
func (in *injection) filter(ctx context.Context, rules map[*node][]string, during func() error) error {
	nodes := slices.Collect(maps.Keys(rules))
	if err := each(nodes, func(n *node) error { return in.addRules(ctx, n, rules[n]) }); err != nil {
		return err
	}
	return errors.Join(during(), each(nodes, func(n *node) error {
		return n.namespace.Run(ctx, "delete table ip "+in.table(), "nft", "-f", "-")
	}))
}

// table returns the name of the nemesis's nftables table. The prefix avoids keywords such as "replace".
func (in *injection) table() string { return "nemesis-" + in.Nemesis }

// addRules adds rules to the nemesis's own table on n. Each rule begins with its chain, "input" or "output".
func (in *injection) addRules(ctx context.Context, n *node, rules []string) error {
	script := "add table ip " + in.table() + "\n"
	for _, chain := range []string{"input", "output"} {
		script += fmt.Sprintf("add chain ip %s %s { type filter hook %[2]s priority 0; }\n", in.table(), chain)
	}
	for _, rule := range rules {
		script += fmt.Sprintf("add rule ip %s %s\n", in.table(), rule)
	}
	return n.namespace.Run(ctx, script, "nft", "-f", "-")
}
