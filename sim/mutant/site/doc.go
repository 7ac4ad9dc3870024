// Package site switches between the original code and a mutant in a guest. Only instrumented source calls it.
//
// A guest learns whether a mutant is selected when it first calls a function that the mutant changes, through a
// host function that is not a step of the run. Until then, runs with and without the mutant are identical, including
// the content of their memory. A run without a mutant therefore shows which mutants could have affected it.
package site
