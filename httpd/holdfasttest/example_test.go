package holdfasttest_test

import (
	"testing"

	"holdfast/httpd/holdfasttest"
)

func ExampleStartCluster() {
	// This is the body of a test function.
	_ = func(t *testing.T) {
		cluster := holdfasttest.StartCluster(t, 3)
		t.Log("connect etcd's client to", cluster.Endpoints())

		cluster.Partition(cluster.Leader())
		t.Log("the new leader is", cluster.Leader().Name())
		cluster.Heal()
	}
}
