package site

import (
	"strconv"
)

// Import returns the declaration that instrumented files add after their package clause, given the path of this module.
func Import(module string) string {
	return "; import mutants " + strconv.Quote(module+"/sim/mutant/site")
}

// Declaration returns the source code that declares a variable as a site of a mutant.
func Declaration(variable, id string) string {
	return "\nvar " + variable + " = mutants.Site{Name: " + strconv.Quote(Name(id)) + "}\n"
}

// Name returns the name by which a guest reports a mutant. It is distinctive enough to search for in a module.
func Name(id string) string { return "<mutant " + id + ">" }
