//go:build wasip1

package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"time"
)

// udpEcho returns each datagram to its sender. Arguments: address.
func udpEcho(args []string) error {
	c, err := net.ListenPacket("udp", args[0])
	if err != nil {
		return err
	}
	for buffer := make([]byte, 100); ; {
		n, from, err := c.ReadFrom(buffer)
		if err != nil {
			return err
		}
		if _, err := c.WriteTo(buffer[:n], from); err != nil {
			return err
		}
	}
}

// udpPing exchanges a datagram with udpEcho. Arguments: address.
func udpPing(args []string) error {
	c, err := net.Dial("udp", args[0])
	if err != nil {
		return err
	}
	if _, err := io.WriteString(c, "ping"); err != nil {
		return err
	}
	return errors.Join(expectRead(c, "ping"), c.Close())
}

// rawWrite writes to the descriptor of a connection, before and after its deadline. Arguments: address of an echo
// server.
func rawWrite(args []string) error {
	c, err := net.Dial("tcp", args[0])
	if err != nil {
		return err
	}
	raw, err := c.(syscall.Conn).SyscallConn()
	if err != nil {
		return err
	}
	write := func(fd uintptr) bool {
		_, err := syscall.Write(int(fd), []byte("raw"))
		return err == nil
	}
	if err := errors.Join(c.SetWriteDeadline(time.Now().Add(time.Second)), raw.Write(write)); err != nil {
		return err
	}
	time.Sleep(2 * time.Second)
	if err := raw.Write(write); !errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("write after the deadline: %v", err)
	}
	return expectRead(c, "raw")
}

func expectRead(r io.Reader, want string) error {
	got := make([]byte, len(want))
	if _, err := io.ReadFull(r, got); err != nil || string(got) != want {
		return fmt.Errorf("read %q, %v; expected %q", got, err, want)
	}
	return nil
}
