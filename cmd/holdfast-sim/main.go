package main

import "holdfast/cmd/internal/program"

func main() { program.Main(run) }
