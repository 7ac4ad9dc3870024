package engine

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"sync"
)

// ModuleHash returns the first 16 hex digits of the SHA-256 hash of a guest module. The result is cached, because a run
// needs it several times and hashing 16 MB is slow, so the caller must not modify module afterward.
func ModuleHash(module []byte) string {
	hashed.Lock()
	defer hashed.Unlock()
	for i := range hashed.modules {
		// bytes.Equal returns immediately if both slices share the same array.
		if h := &hashed.modules[i]; h.name != "" && bytes.Equal(h.module, module) {
			return h.name
		}
	}
	sum := sha256.Sum256(module)
	name := hex.EncodeToString(sum[:8])
	hashed.modules[hashed.next] = hashedModule{module: module, name: name}
	hashed.next = (hashed.next + 1) % len(hashed.modules)
	return name
}

type hashedModule struct {
	module []byte
	name   string
}

// hashed caches the hashes of the two most recent modules. A mixed-version run uses two.
var hashed struct {
	sync.Mutex
	modules [2]hashedModule
	next    int
}
