// Package anomaly defines how checkers describe a violation: by its standard name, one sentence about what happened, and
// the operations and member events that prove it. Package sim/report builds its diagnosis from a [Finding].
package anomaly
