package main

import (
	"fmt"
	"time"
)

func main() {
	time.Sleep(time.Hour)
	fmt.Println("hello at", time.Now().Format(time.DateTime))
}
