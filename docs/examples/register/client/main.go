package main

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"syscall"
	"time"
)

// Without a timeout, the client would wait for a failed server, and never observe the others.
var client = http.Client{Timeout: 500 * time.Millisecond}

func main() {
	self := os.Args[0]
	servers := os.Args[1:]
	for i := 0; ; i++ {
		time.Sleep(rand.N(100 * time.Millisecond))
		server := servers[rand.N(len(servers))]
		key := fmt.Sprint("k", rand.N(3))
		if rand.N(2) == 0 {
			fmt.Println("call", key, "get")
			send(server, key, "")
		} else {
			value := fmt.Sprint(self, "-", i) // unique, so that a read identifies its write
			fmt.Println("call", key, "put", value)
			send(server, key, value)
		}
	}
}

// send performs an operation, and prints its outcome if it is known.
func send(server, key, value string) {
	response, err := client.PostForm("http://"+server+":8000", url.Values{"key": {key}, "value": {value}})
	if errors.Is(err, syscall.ECONNREFUSED) {
		fmt.Println("fail")
	}
	if err != nil {
		return
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	switch {
	case response.StatusCode == http.StatusMisdirectedRequest:
		fmt.Println("fail")
	case response.StatusCode == http.StatusOK && err == nil:
		fmt.Println("ok", string(body))
	}
}
