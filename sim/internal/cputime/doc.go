// Package cputime measures CPU time, for limits that must not depend on how busy the machine is.
package cputime
