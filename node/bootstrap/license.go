package bootstrap

import (
	"bytes"
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"strings"
	"time"
)

// license holds the terms of a license. Licenses are checked only if the operator configures a key; see
// docs/reference/redis-enterprise.md.
type license struct {
	Cluster  string    `json:"cluster"` // empty matches any cluster
	MaxNodes int       `json:"max_nodes"`
	Expires  time.Time `json:"expires"`
}

// License violations.
const (
	badSignature = "signature"
	expired      = "expired"
	otherCluster = "cluster"
	tooManyNodes = "max_nodes"
)

func licenseProblem(violation, format string, args ...any) error {
	return NewProblem(InvalidLicense, map[string]any{"violation": violation}, "license: "+format, args...)
}

// readLicense verifies and decodes a license, which is a base64-encoded signature and payload. Lines that start with
// "-" are ignored.
func readLicense(text string, key ed25519.PublicKey) (terms license, err error) {
	var encoded strings.Builder
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(line, "-") {
			encoded.WriteString(strings.TrimSpace(line))
		}
	}
	payload, ok := verifyLicense(encoded.String(), key)
	if !ok {
		return terms, licenseProblem(badSignature,
			"the signature does not match --license-public-key; request a new license")
	}
	decoder := json.NewDecoder(bytes.NewReader(payload))
	if decoder.Decode(&terms) != nil { // the error's text depends on the Go release
		return terms, licenseProblem(badSignature, "invalid license format; request a new license")
	}
	return terms, nil
}

// verifyLicense returns the payload of a base64-encoded license, and reports whether key has signed it.
func verifyLicense(encoded string, key ed25519.PublicKey) (payload []byte, ok bool) {
	signed, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil || len(signed) < ed25519.SignatureSize {
		return nil, false
	}
	signature, payload := signed[:ed25519.SignatureSize], signed[ed25519.SignatureSize:]
	return payload, ed25519.Verify(key, payload, signature)
}

// checkLicense checks the request's license. No restrictions apply if there is no license or no key.
func (b *Bootstrap) checkLicense(r *Request) (terms license, err error) {
	if r.License == "" || b.LicenseKey == nil {
		return terms, nil
	}
	if terms, err = readLicense(r.License, b.LicenseKey); err != nil {
		return terms, err
	}
	bothNamed := terms.Cluster != "" && r.Cluster.Name != ""
	switch {
	case !terms.Expires.IsZero() && b.now().After(terms.Expires):
		return terms, licenseProblem(expired, "expired on %s; request a new license", terms.Expires.Format(time.DateOnly))
	case bothNamed && !strings.EqualFold(terms.Cluster, r.Cluster.Name):
		return terms, licenseProblem(otherCluster, "issued for cluster %s, not %s; request a new license",
			terms.Cluster, r.Cluster.Name)
	}
	return terms, nil
}

// checkNodeLimit enforces the node limit of the license with which the cluster was created.
func (info *clusterInfo) checkNodeLimit(r *Request) error {
	full := info.MaxNodes > 0 && len(info.Members) >= info.MaxNodes
	replaces := info.find(r.Node.Identity.UID) >= 0
	if full && !replaces {
		return licenseProblem(tooManyNodes,
			"node limit reached (%d in the cluster, %d allowed); replace a node by specifying its uid, or request a new license",
			len(info.Members), info.MaxNodes)
	}
	return nil
}
