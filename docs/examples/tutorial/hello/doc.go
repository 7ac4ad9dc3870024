// Command hello sleeps for an hour and prints the time.
package main
