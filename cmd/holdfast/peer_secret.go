package main

import (
	"encoding/base64"
	"fmt"
	"net"
	"slices"

	"github.com/urfave/cli/v3"

	"holdfast/cmd/holdfast/internal/gossip"
	"holdfast/cmd/internal/program"
	"holdfast/kernel/replica/logs"
	"holdfast/transport"
)

// noKey stands in --encrypt for the nodes that have no key.
const noKey = "none"

// encryptFlag is the flag with the key that all nodes of a cluster have. text makes a flag.
func encryptFlag(text func(name, value, usage string) cli.Flag) cli.Flag {
	return text("encrypt", "", "`KEY` that all nodes have, from \"holdfast keygen\": it keeps others from the peer port, and encrypts gossip; "+
		"docs/tls.md says how to change it")
}

// encryptKeys parses the flag. A nil key stands for none.
func (p *optionParser) encryptKeys() (keys [][]byte) {
	text := p.optional("encrypt")
	if text == "" {
		return nil
	}
	parts := splitList(p.expandSecrets(text))
	if len(parts) == 0 {
		p.fail("encrypt", "is empty", "set a value or leave the flag out")
	}
	for _, part := range parts {
		if part == noKey {
			keys = append(keys, nil)
			continue
		}
		key, err := base64.StdEncoding.DecodeString(part)
		if (err != nil || len(key) != gossip.KeyBytes) && p.err == nil {
			// The value is a secret, so the error does not show it.
			p.err = &program.UsageError{Text: fmt.Sprintf(`%s: --encrypt: not %d bytes in base64; use a key that "holdfast keygen" prints`, program.CommandName(p.cmd), gossip.KeyBytes)}
		}
		keys = append(keys, key)
	}
	return keys
}

// peerPortIsOpen reports whether the peer port accepts nodes that present neither a certificate nor a key.
func (o *agentOptions) peerPortIsOpen() bool {
	hasKey := len(o.Encrypt) > 0 && !slices.ContainsFunc(o.Encrypt, func(key []byte) bool { return key == nil })
	return !hasKey && o.PeerTLSUse != peerTLSRequire
}

// withSecret returns a network whose nodes prove that they know the key of --encrypt.
func withSecret(keys [][]byte, network transport.Network, log *logs.Logger) transport.Network {
	return transport.Secret(network, transport.SecretConfig{
		Keys: keys, Refused: refusedPeer(log),
		OtherKey: func(peer net.Addr) {
			log.Warnf("the node at %s uses another of the keys in --encrypt than this one; keep both until all use the same", peerHost(peer))
		},
	})
}

// refusedPeer returns a function that logs why a peer is refused.
func refusedPeer(log *logs.Logger) func(net.Addr, error) {
	return func(peer net.Addr, cause error) { log.Warnf("a peer at %s is refused: %v", peerHost(peer), cause) }
}

// peerHost returns the address without the port, which is another one at each attempt.
func peerHost(peer net.Addr) string {
	host, _, err := net.SplitHostPort(peer.String())
	if err != nil {
		return peer.String()
	}
	return host
}
