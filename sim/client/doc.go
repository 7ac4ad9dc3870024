// Package client implements the simulator's clients. They run the workloads of package jepsen over HTTP against all
// members, including partitioned members and deposed leaders, and finally read back all keys from every member.
//
// The package is ordinary blocking code that depends only on transport.Network; the guest supplies the simulated
// network. It is not a load generator.
package client
