// Package bubble runs tests of whole members in a [testing/synctest] bubble. Time then advances only when all
// goroutines are blocked, so a busy machine cannot cause elections or timeouts. Only tests import this package.
package bubble
