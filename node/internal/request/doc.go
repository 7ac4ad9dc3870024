// Package request defines the IDs, receipts and errors of requests to a member. They are shared by package replica,
// which serves the requests, and package forward, which carries them from a follower to the leader.
package request
