package httpd

import (
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"holdfast/internal/bubble"
	"holdfast/internal/clustertest"
	"holdfast/kernel"

	"github.com/stretchr/testify/require"
)

// A client that reads slowly keeps the values in memory that are overwritten meanwhile.
func TestSlowResponseIsAbortedIfMemberNeedsItsMemory(t *testing.T) {
	const keys, valueBytes = 14, 200_000
	for _, target := range []string{keysPrefix + "/?recursive=true", snapshotPath} {
		t.Run(target, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				c := clustertest.New(t, clustertest.Config{NewServer: func(n *clustertest.Node) clustertest.Server { return newServer(n.Node, Config{}) }})
				c.Nodes[0].Config.Capacity = kernel.Capacity{Memory: 8 * valueBytes, Disk: kernel.MaxQuotaBytes}
				c.Start()
				member := c.Nodes[0].Member()
				writer := dialFrom(t, c.Network, "writer", clientAddr)
				writeAll := func(version int) {
					for i := range keys {
						value := strconv.Itoa(version) + randomHex(valueBytes, i)
						resp, _ := writer.roundTrip("PUT", fmt.Sprintf("%s/%d?noValueOnSuccess=true", keysPrefix, i), "value="+value)
						require.Less(t, resp.StatusCode, 300)
					}
				}
				writeAll(0)
				reader := dialFrom(t, c.Network, "reader", clientAddr)
				reader.send(request("GET", target, ""))
				resp := reader.readHeader("GET")
				synctest.Wait()
				require.False(t, member.ShedCopies(1), "the response shares its values with the store")

				writeAll(1)
				require.True(t, member.ShedCopies(1))
				synctest.Wait()
				_, err := io.Copy(io.Discard, resp.Body)
				require.Error(t, err, "the client must not mistake the body for a complete one")

				resp, _ = writer.roundTrip("GET", target, "")
				require.Equal(t, 200, resp.StatusCode)
				writeAll(2)
				require.False(t, member.ShedCopies(1), "a finished response holds nothing")
			})
		})
	}
}

// randomHex returns random hexadecimal digits.
func randomHex(length, seed int) string {
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	var text strings.Builder
	for text.Len() < length {
		fmt.Fprintf(&text, "%016x", random.Uint64())
	}
	return text.String()
}
