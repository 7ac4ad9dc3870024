// Package note lets a simulated process send reports, called notes, to the simulator. It is used only by guests, never
// by production code.
package note
