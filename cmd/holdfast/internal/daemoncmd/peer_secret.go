package daemoncmd

import (
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"slices"

	"holdfast/cmd/holdfast/internal/cmdline"
	"holdfast/cmd/internal/program"
	"holdfast/internal/logs"
	"holdfast/node/gossip"
	"holdfast/transport"

	"github.com/urfave/cli/v3"
)

// noKey is the --encrypt entry that represents nodes without a key.
const noKey = "none"

// encryptFlag returns the flag for the cluster's shared key.
func encryptFlag(b flagBuilder) cli.Flag {
	return b.text("encrypt", "",
		"shared `KEY` from \"holdfast keygen\" that authenticates peers and encrypts their traffic; see docs/guides/tls.md for rotation")
}

// encryptKeys parses --encrypt. The entry "none" is returned as a nil key.
func (p *optionParser) encryptKeys() (keys [][]byte) {
	text := p.optional("encrypt")
	if text == "" {
		return nil
	}
	entries := cmdline.SplitList(p.expandSecrets(text))
	if len(entries) == 0 {
		p.fail("encrypt", "must not be empty", "set a value or omit the flag")
	}
	for _, entry := range entries {
		if entry == noKey {
			keys = append(keys, nil)
			continue
		}
		key, err := base64.StdEncoding.DecodeString(entry)
		invalid := err != nil || len(key) != gossip.KeyBytes
		if invalid && p.err == nil {
			// Omit the value from the error, because it is a secret.
			p.err = &program.UsageError{
				Text: fmt.Sprintf(
					`%s: --encrypt: the key must be %d bytes in base64; generate one with "holdfast keygen"`,
					program.CommandName(p.cmd), gossip.KeyBytes),
			}
		}
		keys = append(keys, key)
	}
	return keys
}

// requiresPeerKey reports whether every peer must present an --encrypt key, and therefore uses TLS.
func (o *Options) requiresPeerKey() bool {
	return len(o.Encrypt) > 0 && !slices.ContainsFunc(o.Encrypt, func(key []byte) bool { return key == nil })
}

// dialsPeersWithTLS reports whether the node tries to encrypt its outgoing peer connections.
func (o *Options) dialsPeersWithTLS() bool {
	return o.PeerTLSUse != "" || len(o.Encrypt) > 0 && o.Encrypt[0] != nil
}

// peerPortIsOpen reports whether the peer port accepts nodes that present neither a certificate nor a key.
func (o *Options) peerPortIsOpen() bool {
	verifiesCertificates := o.PeerTLSUse == peerTLSRequire && !o.PeerTLS.SelfSigned
	return !o.requiresPeerKey() && !verifiesCertificates
}

// withSecret wraps network so that peers must authenticate with the --encrypt key.
func withSecret(keys [][]byte, network transport.Network, log *logs.Logger) transport.Network {
	return transport.Secret(network, transport.SecretConfig{
		Keys: keys, OnReject: logRejectedPeer(log),
		OnSecondaryKey: func(peer net.Addr) {
			log.Warnf("the node at %s uses a different primary --encrypt key; keep both keys until all nodes use the same primary key",
				peerHost(peer))
		},
	})
}

// logRejectedPeer returns a function that logs why a peer connection was rejected.
func logRejectedPeer(log *logs.Logger) func(net.Addr, error) {
	return func(peer net.Addr, cause error) {
		// A network error includes the peer's port, so its text would never be rate-limited.
		if failed, ok := errors.AsType[*net.OpError](cause); ok && failed.Source != nil {
			log.InfoRecurring("a peer connection from "+peerHost(peer)+" failed during the handshake", failed.Err)
			return
		}
		log.Warnf("rejected a peer connection from %s: %v", peerHost(peer), cause)
	}
}

// peerHost returns the peer's address without the port, which changes with each connection.
func peerHost(peer net.Addr) string {
	host, _, err := net.SplitHostPort(peer.String())
	if err != nil {
		return peer.String()
	}
	return host
}
