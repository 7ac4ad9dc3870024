// Package console tests the web console in Chromium, and checks that its committed build matches its source. The tests
// need npm and chromium on the PATH. The build tag "gate" runs one browser test, and "nightly" adds the others.
package console
