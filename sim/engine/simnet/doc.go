// Package simnet provides network access to guests of package engine. It is available only with GOOS=wasip1.
package simnet
