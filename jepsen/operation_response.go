package jepsen

import "holdfast/kernel/access"

// Response holds the status and headers of an HTTP response.
type Response struct {
	// Status is the HTTP status. It is set only if it is inconsistent with the body, the body could not be parsed, or a
	// management request failed.
	Status int `json:"status,omitempty"`
	// ErrorCode is the errorCode field of the response, or 0 if absent.
	ErrorCode int `json:"error_code,omitempty"`
	// Malformed, if not empty, describes how the response violates the API or contradicts itself.
	Malformed string `json:"malformed,omitempty"`
	// EtcdIndex, RaftIndex and RaftTerm come from the response headers. For a rejection, EtcdIndex falls back to the
	// index in the body.
	EtcdIndex uint64 `json:"etcd_index,omitempty"`
	RaftIndex uint64 `json:"raft_index,omitempty"`
	RaftTerm  uint64 `json:"raft_term,omitempty"`
	// Cluster is the X-Etcd-Cluster-Id of the response, if the client records it.
	Cluster string `json:"cluster,omitempty"`
}

// NodeResult describes the key or directory in a v2 response. Its value is in Operation.Result.
type NodeResult struct {
	// Action is the action field of the response. Node is the key of the returned node if it differs from Key ("/" for
	// the root); for a rejection, it is the conflicting or missing key. Dir reports whether the node is a directory.
	Action string `json:"action,omitempty"`
	Node   string `json:"node,omitempty"`
	Dir    bool   `json:"dir,omitempty"`
	// Missing reports whether the response indicated that the key did not exist.
	Missing bool `json:"missing,omitempty"`
	// Echoed is the value in the response to an acknowledged write. It is set only if it differs from Arg (or from
	// Result, for a refresh).
	Echoed *string `json:"echoed,omitempty"`
	// ModifiedIndex and CreatedIndex are the indexes of the returned node. PrevModified is the modifiedIndex of
	// prevNode, or 0 if absent; for a watch rejected with code 401, it is the oldest available index.
	ModifiedIndex uint64 `json:"modified_index,omitempty"`
	CreatedIndex  uint64 `json:"created_index,omitempty"`
	PrevModified  uint64 `json:"prev_modified,omitempty"`
	// TTLLeft is the remaining TTL of the returned node, in seconds.
	TTLLeft int64 `json:"ttl_left,omitempty"`
	Details
}

// Contents holds the data returned by a listing, a watch or a snapshot download.
type Contents struct {
	// Nodes holds all descendants in a listing, sorted by key, or the direct children for a directory read. For a saved
	// snapshot, it includes hidden nodes.
	Nodes []ListedNode `json:"nodes,omitempty"`
	// Unsorted reports whether the nodes were out of order despite sorted=true.
	Unsorted bool `json:"unsorted,omitempty"`
	// Events holds the events received by a watch, or the event history of a saved snapshot, in order.
	Events []Event `json:"events,omitempty"`
	// EventsAt holds the arrival time of each event of a stream, if recorded.
	EventsAt []int64 `json:"events_at,omitempty"`
	// SavedAccess holds the users and roles in a snapshot received by a non-root client, regardless of the outcome.
	SavedAccess *access.Access `json:"saved_access,omitempty"`
}

// ListedNode is a node in a listing.
type ListedNode struct {
	Key           string `json:"key"`
	Value         string `json:"value,omitempty"`
	Dir           bool   `json:"dir,omitempty"`
	ModifiedIndex uint64 `json:"modified_index"`
	CreatedIndex  uint64 `json:"created_index"`
	TTLLeft       int64  `json:"ttl_left,omitempty"`
	Expires       int64  `json:"expires,omitempty"` // see Details
	// Deadline replaces TTLLeft in a saved snapshot. It is in cluster time, or 0 if the node never expires.
	Deadline int64 `json:"deadline,omitempty"`
}

// Details holds the expiration time of the node in a response or event, and the metadata of the previous node.
type Details struct {
	// Expires is the node's expiration time in Unix nanoseconds, or 0 if it has none. PrevExpires and PrevTTL (in
	// seconds) describe the previous node.
	Expires     int64 `json:"expires,omitempty"`
	PrevExpires int64 `json:"prev_expires,omitempty"`
	PrevTTL     int64 `json:"prev_ttl,omitempty"`
	// PrevDir and PrevCreated are the dir and createdIndex fields of the previous node.
	PrevDir     bool   `json:"prev_dir,omitempty"`
	PrevCreated uint64 `json:"prev_created,omitempty"`
}
