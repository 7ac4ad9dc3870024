package main

import (
	"fmt"
	"log"
	"net"
	"os"
	"time"
)

const interval = 20 * time.Millisecond

// observe prints the symptoms of faults.
func observe() {
	observeDisk()
	conn, err := net.ListenPacket("udp", ":80")
	if err != nil {
		log.Fatal(err)
	}
	go observePeers(conn)
	last := time.Now()
	for n := 1; ; n++ {
		time.Sleep(interval)
		now := time.Now()
		if now.Sub(last) > time.Second {
			fmt.Println("saw a gap in the clock")
		}
		if (now.Round(0).Sub(last.Round(0)) - now.Sub(last)).Abs() > 50*time.Millisecond {
			fmt.Println("saw a jump")
		}
		last = now
		for _, host := range os.Args[2:] {
			addr, err := net.ResolveUDPAddr("udp", host+":80")
			if err == nil && host != os.Args[1] {
				_, err = conn.WriteTo(fmt.Append(nil, n), addr)
			}
			if err != nil {
				log.Fatal(err)
			}
		}
	}
}

// observeDisk leaves a durable directory entry for a file whose contents are not synced.
func observeDisk() {
	if data, err := os.ReadFile("file"); err == nil {
		fmt.Println("saw a restart")
		if len(data) == 0 {
			fmt.Println("saw lost data")
		}
		return
	}
	dir, err := os.Open(".")
	if err == nil {
		err = os.WriteFile("file", []byte("data"), 0o600)
	}
	if err == nil {
		err = dir.Sync()
	}
	if err != nil {
		log.Fatal(err)
	}
}

// observePeers reads numbered datagrams, which can arrive slightly out of order.
func observePeers(conn net.PacketConn) {
	type peer struct {
		heard            time.Time
		highest, missing int
	}
	peers := map[string]peer{}
	for buffer := make([]byte, 20); ; {
		size, addr, err := conn.ReadFrom(buffer)
		n := 0
		if err == nil {
			_, err = fmt.Sscan(string(buffer[:size]), &n)
		}
		if err != nil {
			log.Fatal(err)
		}
		p, known := peers[addr.String()]
		if known && time.Since(p.heard) > time.Second {
			fmt.Println("saw silence")
		}
		if p.missing += max(n-p.highest, 0) - 1; p.missing > 10 {
			fmt.Println("saw lost packets")
		}
		peers[addr.String()] = peer{heard: time.Now(), highest: max(n, p.highest), missing: p.missing}
	}
}
