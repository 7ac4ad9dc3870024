package engine

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"sync"
)

// ModuleHash identifies a guest module by its bytes: the first 16 hex digits of their SHA-256. The
// bytes must not be changed afterwards, because the hash is cached. A run needs it several times,
// and hashing 16 MB costs as much as some tenths of a virtual second.
func ModuleHash(module []byte) string {
	hashed.Lock()
	defer hashed.Unlock()
	for i := range hashed.modules {
		// For the same slice bytes.Equal compares only the addresses.
		if h := &hashed.modules[i]; h.name != "" && bytes.Equal(h.module, module) {
			return h.name
		}
	}
	sum := sha256.Sum256(module)
	name := hex.EncodeToString(sum[:8])
	hashed.modules[hashed.next] = hashedModule{module, name}
	hashed.next = (hashed.next + 1) % len(hashed.modules)
	return name
}

type hashedModule struct {
	module []byte
	name   string
}

// hashed caches the hashes of the last modules: one for most runs, two for a run of mixed versions.
var hashed struct {
	sync.Mutex
	modules [2]hashedModule
	next    int
}
