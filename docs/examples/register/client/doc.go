// Command client reads and writes three keys on random servers, whose host names are its arguments. It prints each
// operation for package simtest.
package main
