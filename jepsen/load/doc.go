// Package load paces the requests of package soak.
package load
