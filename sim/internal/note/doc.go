// Package note defines the reports, called notes, that a simulated process sends to the simulator, and the settings
// that it receives. Production code does not use it.
package note
