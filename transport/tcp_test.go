//go:build !wasip1

package transport

func init() {
	networks["tcp"] = func() (Network, string) { return TCP(), "127.0.0.1:0" }
	networks["tls on tcp"] = func() (Network, string) { return handshakingNetwork{Network: secured(TCP())}, "127.0.0.1:0" }
}
