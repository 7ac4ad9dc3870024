// Package operator changes the membership of a running cluster over HTTP, like "holdfast member add" and "holdfast
// member remove". The simulator runs it as a guest on a dedicated machine. [Monitor] samples the members' health.
package operator
