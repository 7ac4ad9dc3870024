// Command schema prints the table of Kubernetes' protobuf fields that package internal/render embeds. It reads the
// struct tags in k8s.io/api, and covers the stable API versions. After upgrading that module, run:
//
//	go run ./schema > ../../../internal/render/schema.txt
package main
