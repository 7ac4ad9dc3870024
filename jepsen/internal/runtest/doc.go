// Package runtest builds valid runs, with the reports of three members, for the tests of checkers.
package runtest
