// Command client sends requests to the servers whose host names are its arguments. Only the leader applies them.
package main
