// Package simnet is the network of a guest of package engine. It is available only with GOOS=wasip1.
package simnet
