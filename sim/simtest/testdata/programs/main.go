// Command programs is the server or the client of the tests, depending on its host name. MODE selects its behavior.
package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

var mode = os.Getenv("MODE")

func main() {
	switch role := os.Args[0][:1]; role + " " + mode {
	case "s observe":
		observe()
	case "s exit", "c quit":
	case "s panic":
		recurse(100)
	case "s flood":
		for range time.Tick(time.Microsecond) {
			fmt.Printf("%10000s\n", "")
		}
	case "s usage":
		log.Fatal("unknown flag", strings.Repeat("\n  -flag", 20))
	case "s arguments":
		config, _ := os.ReadFile("/etc/config") // most tests have none
		log.Fatal(os.Args, " ", os.Getenv("EXTRA"), " ", string(config))
	case "s late":
		time.Sleep(6 * time.Second)
		serve()
	case "s slow start":
		time.Sleep(4 * time.Second)
		serve()
	case "c silent", "s wrong port":
		time.Sleep(time.Hour)
	case "c print", "c observe":
		for range time.Tick(100 * time.Millisecond) {
			fmt.Println(os.Getenv("TEXT"))
		}
	default:
		if role == "s" {
			serve()
		}
		for {
			time.Sleep(rand.N(50 * time.Millisecond))
			request()
		}
	}
}

func recurse(depth int) {
	if depth == 0 {
		panic("too deep")
	}
	recurse(depth - 1)
}

// request increments the counter, and prints its new value.
func request() {
	fmt.Println("call counter add")
	conn, err := net.Dial("tcp", "s1:80")
	if err != nil {
		fmt.Println("fail")
		return
	}
	defer conn.Close()
	if line, err := bufio.NewReader(conn).ReadString('\n'); err == nil {
		fmt.Print("ok ", line)
	}
}

func serve() {
	var ready atomic.Bool
	go ready.Store(true)
	for !ready.Load() { // ends only because long loops are preempted
	}
	listener, err := net.Listen("tcp", ":80")
	if err != nil {
		log.Fatal(err)
	}
	for {
		conn, err := listener.Accept()
		if err != nil {
			log.Fatal(err)
		}
		go func() {
			defer conn.Close()
			fmt.Fprintln(conn, increment())
		}()
	}
}

var (
	mu      sync.Mutex
	counter int64
	shared  atomic.Int64
)

func increment() int64 {
	interrupts := int64(1) // the inserted code must not depend on a common name
	switch mode {
	case "two locks":
		mu.Lock()
		n := counter + interrupts
		mu.Unlock()
		mu.Lock()
		counter = n
		mu.Unlock()
		return n
	case "atomic methods":
		var n int64
		next := func(old int64) int64 {
			n = old + 1
			return n
		}
		shared.Store(next(shared.Load()))
		return n
	case "atomic functions":
		n := atomic.LoadInt64(&counter) + 1
		atomic.StoreInt64(&counter, n)
		return n
	}
	mu.Lock()
	defer mu.Unlock()
	if mode == "synced file" {
		return appendByte()
	}
	counter++
	return counter
}

// appendByte extends a file, and returns its size. It never syncs the directory.
func appendByte() int64 {
	f, err := os.OpenFile("counter", os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		log.Fatal(err)
	}
	_, err = f.WriteString("x")
	size, seekErr := f.Seek(0, io.SeekEnd)
	if err := errors.Join(err, seekErr, f.Sync(), f.Close()); err != nil {
		log.Fatal(err)
	}
	return size
}
