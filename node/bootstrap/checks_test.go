package bootstrap

import (
	"crypto/ed25519"
	"encoding/base64"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func place(uid uint64, rack string, override bool) *Request {
	r := &Request{}
	r.Node.Identity.UID = uid
	r.Node.Identity.RackID = rack
	r.Node.Identity.OverrideRackID = override
	return r
}

// A joining node is either accepted or told which node to replace.
func TestJoinCheckAcceptsNodeOrSuggestsNodeToReplace(t *testing.T) {
	info := &clusterInfo{RackAware: true, Members: []memberInfo{
		{UID: 1, Name: "a", RackID: "r1", Voter: true},
		{UID: 2, Name: "b", RackID: "r2", Voter: true, Failed: true},
		{UID: 3, Name: "c", RackID: "R3", Voter: true, Failed: true},
		{UID: 4, Name: "d", RackID: "r3", Failed: true},
	}}
	for _, row := range []struct {
		r         *Request
		code      Code
		candidate any
	}{
		{place(0, "", false), RackIDRequired, nil},
		{place(0, "r3", false), RepairRequired, uint64(3)},
		{place(0, "r9", false), RepairRequired, uint64(2)},
		{place(1, "r1", false), ConfigError, nil},
		{place(2, "r1", false), ConfigMismatch, nil},
		{place(2, "r1", true), "", nil},
		{place(2, "R2", false), "", nil},
		{place(9, "r1", false), RepairRequired, uint64(2)},
	} {
		p := problemOf(info.checkUIDAndRack(row.r))
		if row.code == "" {
			assert.Nil(t, p)
			continue
		}
		require.NotNil(t, p, row.code)
		assert.Equal(t, row.code, p.Code)
		assert.Equal(t, row.candidate, p.Details["replace_candidate"])
	}
	assert.Equal(t, []string{"R3", "r1", "r2"}, info.racks())
	info.Members = info.Members[:1]
	assert.NoError(t, info.checkUIDAndRack(place(0, "r1", false)))
}

func TestLicenseIsVerifiedAndLimitsNodes(t *testing.T) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	sign := func(text string) string {
		return base64.StdEncoding.EncodeToString(append(ed25519.Sign(key, []byte(text)), text...))
	}
	b := &Bootstrap{Config: Config{LicenseKey: key.Public().(ed25519.PublicKey)}}
	for text, violation := range map[string]string{
		"":                          "",
		sign(`{"max_nodes": 3}`):    "",
		sign(`{"cluster": "HOLD"}`): "",
		"-- START\n" + sign(`{"expires": "2999-01-01T00:00:00Z"}`) + "\n-- END\n": "",
		sign(`{"expires": "2001-01-01T00:00:00Z"}`):                               expired,
		sign(`{"cluster": "other"}`):                                              otherCluster,
		sign(`{`):                                                                 badSignature,
		sign(`{}`)[4:]:                                                            badSignature,
		"abc":                                                                     badSignature,
	} {
		r := &Request{License: text}
		r.Cluster.Name = "hold"
		_, err := b.checkLicense(r)
		if violation == "" {
			assert.NoError(t, err, text)
			continue
		}
		p := problemOf(err)
		require.NotNil(t, p, text)
		assert.Equal(t, InvalidLicense, p.Code)
		assert.Equal(t, violation, p.Details["violation"])
	}
	info := &clusterInfo{MaxNodes: 1, Members: []memberInfo{{UID: 1}}}
	assert.Error(t, info.checkNodeLimit(place(0, "", false)))
	assert.Error(t, info.checkNodeLimit(place(2, "", false)), "no node has that uid")
	assert.NoError(t, info.checkNodeLimit(place(1, "", false)), "a replacement")
}
