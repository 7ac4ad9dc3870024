package certs

import (
	"crypto/x509"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The options are those of a client port with --auto-tls, which verifies its clients but no servers.
func TestMonitorNoticesRevokedIntermediate(t *testing.T) {
	dir := t.TempDir()
	ca := authority(t, dir, "ca")
	port := ca.issueFiles(t, dir, "n1")
	port.CAFile = filepath.Join(dir, "ca.crt")
	port.CRLFile = filepath.Join(dir, "ca.crl")
	port.VerifyClients = true
	port.TrustAnyServer = true
	require.NoError(t, ca.Revoke(port.CRLFile, ca.issueFiles(t, dir, "former").CertFile))
	store := open(t, port)

	monitorClient := func(issuer string) (recheck func() error, issuerFile string) {
		intermediate := newTemplate(issuer, time.Hour)
		intermediate.IsCA = true
		intermediate.BasicConstraintsValid = true
		intermediate.KeyUsage = x509.KeyUsageCertSign
		client, issuerFile := ca.issueChain(t, newTemplate("user", time.Hour), intermediate)
		recheck = store.Monitor(open(t, client).current.outbound.chain)
		require.NoError(t, recheck())
		return recheck, issuerFile
	}
	revoked, issuerFile := monitorClient("revoked")
	kept, _ := monitorClient("kept")
	require.NoError(t, ca.Revoke(port.CRLFile, issuerFile))
	store.Reload()
	require.ErrorIs(t, revoked(), ErrRevoked)
	require.NoError(t, kept())
}
