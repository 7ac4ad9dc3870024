package main

import (
	"log"
	"math/rand/v2"
	"net"
	"os"
	"time"
)

func main() {
	var servers []net.Conn
	for _, host := range os.Args[1:] {
		conn, err := net.Dial("udp", host+":8000")
		if err != nil {
			log.Fatal(err)
		}
		servers = append(servers, conn)
	}
	for range time.Tick(100 * time.Millisecond) {
		server := servers[rand.N(len(servers))]
		if _, err := server.Write([]byte("increment")); err != nil {
			log.Print(err)
		}
	}
}
