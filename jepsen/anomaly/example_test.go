package anomaly_test

import (
	"fmt"

	"holdfast/jepsen/anomaly"
)

func ExampleNew() {
	read := anomaly.Evidence{At: 2e9, Text: "client 4's read of /a", Operation: true, Process: 4}
	finding := anomaly.New(anomaly.StaleRead, 3e9, "%s returned a deleted key", read)
	finding.Cite(read, anomaly.Event("m2", 1e9, "m2 deletes /a"))
	fmt.Println(finding)
	// Output:
	// stale read: client 4's read of /a returned a deleted key
	//     2.000000 s: client 4's read of /a
	//     1.000000 s: m2 deletes /a
}
