// Package inspect serves the API for diagnosing a cluster: who changed a key, who holds a lease or a lock, which clients
// cause the load, and what happened earlier. It also reverts changes, and lists and saves the snapshots of the continuous
// backup. The holdfast command and the web console both use it.
//
// The exported types are the JSON bodies of its responses. Keys and values are encoded in base64, because they need not be
// valid UTF-8. Integers that can exceed 2^53 are strings, as in the v3 API. The OpenAPI document describes the requests.
package inspect
