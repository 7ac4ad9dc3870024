// Package tutorial contains the code of docs/guides/engine.md. Its tests run the programs in the subdirectories in the
// simulation engine, using only the API that is available to other modules.
package tutorial
