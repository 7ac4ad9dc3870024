// Package clustertest is the fixture for tests that start members. The members are real, store their data in a temporary
// directory, and use an in-memory network and cheap password hashes. They run in virtual time, so a test can sleep
// through any timeout, and a busy machine cannot cause an election:
//
//	bubble.Test(t, func(t *testing.T) {
//		c := clustertest.Start(t, clustertest.Config{Members: 3})
//		old := c.Leader()
//		c.Isolate(old)
//		time.Sleep(5 * time.Second)
//		require.NotSame(t, old, c.Leader())
//	})
//
// Virtual time does not order goroutines. To assert that something has not happened yet, block it first.
//
// Virtual time stops while a goroutine waits for a mutex. A test therefore hangs if it delays a sync that runs under a
// contended mutex, such as the sync of member/id while members join or leave.
//
// The caller supplies the HTTP server, so that the tests within package httpd and the API packages can import this package.
// Other programs use package holdfasttest, whose members have real ports.
package clustertest
