package certs

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"holdfast/transport/transporttest"

	"github.com/stretchr/testify/require"
)

// authority creates a CA in the files NAME.crt and NAME.key.
func authority(t *testing.T, dir, name string) *Authority {
	t.Helper()
	cert := filepath.Join(dir, name+".crt")
	key := filepath.Join(dir, name+".key")
	issued, err := NewAuthority(name, AuthorityLife)
	require.NoError(t, err)
	require.NoError(t, issued.Save(cert, key))
	a, err := OpenAuthority(cert, key)
	require.NoError(t, err)
	return a
}

// issueFiles issues a certificate for 127.0.0.1 into the files NAME.crt and NAME.key, and returns the options that
// name them.
func (a *Authority) issueFiles(t *testing.T, dir, name string) Options {
	t.Helper()
	o := Options{CertFile: filepath.Join(dir, name+".crt"), KeyFile: filepath.Join(dir, name+".key")}
	var hosts []string // empty for a client
	if name != "user" {
		hosts = []string{"127.0.0.1", "localhost"}
	}
	issued, err := a.Issue(User, name, hosts, CertificateLife)
	require.NoError(t, err)
	require.NoError(t, issued.Save(o.CertFile, o.KeyFile))
	return o
}

func open(t *testing.T, o Options) *Store {
	t.Helper()
	s, err := Open(o)
	require.NoError(t, err)
	return s
}

// handshake performs a handshake and returns each side's error.
func handshake(server, client *tls.Config) (atServer, atClient error) {
	host := transporttest.NewMemory().Host("127.0.0.1")
	ln, err := host.Listen(":0")
	if err != nil {
		return err, err
	}
	defer ln.Close()
	done := make(chan error, 1)
	go func() {
		c, err := ln.Accept()
		if err == nil {
			s := tls.Server(c, server)
			if err = s.Handshake(); err == nil {
				_, err = s.Write([]byte{1})
			}
			_ = s.Close()
		}
		done <- err
	}()
	client = client.Clone()
	client.ServerName = "127.0.0.1"
	raw, err := host.Dial(context.Background(), ln.Addr().String())
	if err != nil {
		return err, err
	}
	defer raw.Close()
	c := tls.Client(raw, client)
	if atClient = c.Handshake(); atClient == nil {
		_, atClient = c.Read(make([]byte, 1)) // with TLS 1.3, a rejection arrives after the handshake
		_ = c.Close()
	}
	return <-done, atClient
}

// Both servers and clients reject a peer without a valid certificate from their CA.
func TestUntrustedCertificatesAreRejected(t *testing.T) {
	dir := t.TempDir()
	ours := authority(t, dir, "ca")
	theirs := authority(t, dir, "other-ca")
	ca := filepath.Join(dir, "ca.crt")
	crl := filepath.Join(dir, "crl.pem")
	mallory := ours.issueFiles(t, dir, "mallory")
	require.NoError(t, ours.Revoke(crl, ours.issueFiles(t, dir, "another").CertFile))
	require.NoError(t, ours.Revoke(crl, mallory.CertFile))

	port := ours.issueFiles(t, dir, "n1")
	port.CAFile = ca
	port.CRLFile = crl
	port.VerifyClients = true
	with := func(o Options, change func(*Options)) *tls.Config {
		o.CAFile = ca
		change(&o)
		return open(t, o).Client()
	}
	same := func(*Options) {}
	anonymous := with(port, same).Clone()
	anonymous.GetClientCertificate = nil
	foreign := theirs.issueFiles(t, dir, "foreign")
	client := ours.issueFiles(t, dir, "client")
	user := ours.issueFiles(t, dir, "user")
	named, members := port, port
	named.AllowedNames = []string{"n2"}
	members.Members = true
	names := port
	host := port
	otherHost := port
	old := port
	names.AllowedNames = []string{"n2", "client"}
	host.AllowedHosts = []string{"elsewhere", "127.0.0.1"}
	otherHost.AllowedHosts = []string{"elsewhere"}
	old.MaxVersion = tls.VersionTLS12
	for _, row := range []struct {
		name             string
		port             Options
		client           *tls.Config
		server, atClient string
	}{
		{name: "a member", port: port, client: with(client, same)},
		{
			name:     "no certificate",
			port:     port,
			client:   anonymous,
			server:   "client didn't provide a certificate",
			atClient: "certificate required",
		},
		{
			name:     "wrong authority",
			port:     port,
			client:   with(foreign, same),
			server:   "certificate signed by unknown authority",
			atClient: "unknown certificate authority",
		},
		{name: "revoked", port: port, client: with(mallory, same), server: "revoked", atClient: "bad certificate"},
		{
			name:     "another name",
			port:     named,
			client:   with(client, same),
			server:   `the certificate was issued to "client", but only "n2" is allowed`,
			atClient: "bad certificate",
		},
		{name: "one of the names", port: names, client: with(client, same)},
		{name: "one of the hosts", port: host, client: with(client, same)},
		{
			name:     "another host",
			port:     otherHost,
			client:   with(client, same),
			server:   "not valid for any of the allowed hosts [elsewhere]",
			atClient: "bad certificate",
		},
		{
			name:     "a newer version",
			port:     old,
			client:   with(client, func(o *Options) { o.MinVersion = tls.VersionTLS13 }),
			server:   "unsupported versions",
			atClient: "protocol version not supported",
		},
		{name: "a user", port: port, client: with(user, same)},
		{name: "a member among members", port: members, client: with(client, same)},
		{
			name:     "a user among members",
			port:     members,
			client:   with(user, same),
			server:   `the certificate for "user" is valid only for client authentication`,
			atClient: "bad certificate",
		},
		{
			name:     "a server certificate from another CA",
			port:     port,
			client:   with(client, func(o *Options) { o.CAFile = filepath.Join(dir, "other-ca.crt") }),
			server:   "bad certificate",
			atClient: "certificate signed by unknown authority",
		},
		{
			name:     "a revoked server certificate",
			port:     mallory,
			client:   with(client, func(o *Options) { o.CRLFile = crl }),
			server:   "bad certificate",
			atClient: "revoked",
		},
	} {
		t.Run(row.name, func(t *testing.T) {
			atServer, atClient := handshake(open(t, row.port).Server(), row.client)
			if row.server == "" {
				require.NoError(t, errors.Join(atServer, atClient))
				return
			}
			require.ErrorContains(t, atServer, row.server)
			require.ErrorContains(t, atClient, row.atClient)
		})
	}
}

// Invalid files are rejected with an error that includes the file name and a suggested fix.
func TestInvalidCertificateFilesAreRejected(t *testing.T) {
	dir := t.TempDir()
	ours := authority(t, dir, "ca")
	other := authority(t, dir, "other-ca")
	good := ours.issueFiles(t, dir, "n1")
	second := ours.issueFiles(t, dir, "n2")
	path := func(name string) string { return filepath.Join(dir, name) }
	require.NoError(t, os.WriteFile(path("text"), []byte("text\n"), 0o600))
	require.NoError(t, other.Revoke(path("other-crl"), other.issueFiles(t, dir, "theirs").CertFile))
	require.ErrorContains(t, ours.Revoke(path("crl"), path("theirs.crt")), "the certificate was not issued by this CA")
	for name, life := range map[string]time.Duration{"expired": -time.Minute, "future": time.Hour} {
		template := newTemplate(name, life)
		if name == "future" {
			template.NotBefore = time.Now().Add(time.Minute)
		}
		issued, err := issue(template, ours.certificate, ours.key)
		require.NoError(t, err)
		require.NoError(t, issued.Save(path(name+".crt"), path(name+".key")))
	}
	for _, row := range []struct {
		o    Options
		want string
	}{
		{Options{CertFile: path("none"), KeyFile: good.KeyFile}, "none: no such file or directory; specify a file"},
		{Options{CertFile: good.CertFile, KeyFile: dir}, "is a directory; specify a file"},
		{Options{CertFile: path("text"), KeyFile: good.KeyFile}, "text: no certificate found"},
		{
			Options{CertFile: good.CertFile, KeyFile: second.KeyFile},
			"private key does not match public key; specify a PEM certificate and its matching private key",
		},
		{Options{CertFile: path("expired.crt"), KeyFile: path("expired.key")}, "expired.crt: the certificate expired at"},
		{Options{CertFile: path("future.crt"), KeyFile: path("future.key")}, "check this machine's clock"},
		{Options{CertFile: good.CertFile, KeyFile: good.KeyFile, CAFile: path("text")}, "text: no certificate found"},
		{Options{CertFile: good.CertFile, KeyFile: good.KeyFile, CAFile: path("ca.crt"), CRLFile: path("text")}, "text: "},
		{
			Options{CertFile: good.CertFile, KeyFile: good.KeyFile, CAFile: path("ca.crt"), CRLFile: path("other-crl")},
			"is not signed by a trusted CA",
		},
	} {
		_, err := Open(row.o)
		require.ErrorContains(t, err, row.want)
	}
	_, err := OpenAuthority(good.CertFile, good.KeyFile)
	require.ErrorContains(t, err, "not a CA certificate")
	issued, err := NewAuthority("ca", AuthorityLife)
	require.NoError(t, err)
	require.ErrorContains(t, issued.Save(path("ca.crt"), path("ca.key")), "file already exists")
}

// Changed files take effect on the next connection. While they are inconsistent, the previous certificates stay in use.
func TestChangedCertificatesAreReloaded(t *testing.T) {
	dir := t.TempDir()
	ours := authority(t, dir, "ca")
	first := ours.issueFiles(t, dir, "first")
	second := ours.issueFiles(t, dir, "second")
	first.CAFile = filepath.Join(dir, "ca.crt")
	var changes []error
	first.Changed = func(err error) { changes = append(changes, err) }
	s := open(t, first)
	name := func() string {
		leaf, err := x509.ParseCertificate(s.Server().Certificates[0].Certificate[0])
		require.NoError(t, err)
		return leaf.Subject.CommonName
	}
	later := time.Now().Add(time.Second)
	replace := func(file, by string) {
		content, err := os.ReadFile(by)
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(file, content, 0o600))
		require.NoError(t, os.Chtimes(file, later, later)) // the clock of a file system may be coarse
	}
	require.Equal(t, "first", name())
	replace(first.CertFile, second.CertFile)
	require.Equal(t, "first", name())
	require.Equal(t, "first", name())
	require.Len(t, changes, 1)
	require.ErrorContains(t, changes[0], "private key does not match")
	replace(first.KeyFile, second.KeyFile)
	require.Equal(t, "second", name())
	require.Len(t, changes, 2)
	require.NoError(t, changes[1])
}

// A connection between members serves both directions, so a certificate must not gain access by changing its role.
func TestMembersCheckServersAndClientsAlike(t *testing.T) {
	dir := t.TempDir()
	ca := authority(t, dir, "ca")
	member := ca.issueFiles(t, dir, "n1")
	member.CAFile = filepath.Join(dir, "ca.crt")
	member.CRLFile = filepath.Join(dir, "ca.crl")
	member.VerifyClients = true
	member.Members = true
	member.AllowedNames = []string{"member"}
	member.AllowedHosts = []string{"localhost"}

	client := []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}
	server := []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
	require.NoError(t, ca.Revoke(member.CRLFile, ca.issueFiles(t, dir, "former").CertFile))
	for _, row := range []struct {
		name     string
		change   func(leaf, intermediate *template)
		revoked  bool
		accepted bool
	}{
		{name: "valid", change: func(_, _ *template) {}, accepted: true},
		{name: "revoked CA", change: func(_, _ *template) {}, revoked: true},
		{name: "another name", change: func(leaf, _ *template) { leaf.Subject.CommonName = "other" }},
		{name: "another host", change: func(leaf, _ *template) { leaf.DNSNames = nil }},
		{name: "only a client", change: func(leaf, _ *template) { leaf.ExtKeyUsage = client }},
		{name: "only a server", change: func(leaf, _ *template) { leaf.ExtKeyUsage = server }},
		{name: "CA for clients", change: func(_, intermediate *template) { intermediate.ExtKeyUsage = client }},
		{name: "CA for servers", change: func(_, intermediate *template) { intermediate.ExtKeyUsage = server }},
	} {
		t.Run(row.name, func(t *testing.T) {
			leaf := newTemplate("member", time.Hour)
			leaf.addHosts([]string{"127.0.0.1", "localhost"})
			intermediate := newTemplate("intermediate", time.Hour)
			intermediate.IsCA = true
			intermediate.BasicConstraintsValid = true
			intermediate.KeyUsage = x509.KeyUsageCertSign
			intermediate.ExtKeyUsage = nil
			row.change(leaf, intermediate)

			peer, intermediateFile := ca.issueChain(t, leaf, intermediate)
			peer.TrustAnyServer = true
			if row.revoked {
				require.NoError(t, ca.Revoke(member.CRLFile, intermediateFile))
			}
			asClient, _ := handshake(open(t, member).Server(), open(t, peer).Client())
			_, asServer := handshake(open(t, peer).Server(), open(t, member).Client())
			require.Equal(t, row.accepted, asClient == nil, "as a client: %v", asClient)
			require.Equal(t, row.accepted, asServer == nil, "as a server: %v", asServer)
		})
	}
}

// With a separate client certificate, a member accepts certificates that have only the usage that their role needs.
func TestSeparateClientCertificate(t *testing.T) {
	dir := t.TempDir()
	ca := authority(t, dir, "ca")
	files := func(name string, kind Kind, usage x509.ExtKeyUsage) Options {
		leaf := newTemplate(name, time.Hour)
		leaf.Subject.OrganizationalUnit = []string{string(kind)}
		leaf.addHosts([]string{"127.0.0.1"})
		leaf.ExtKeyUsage = []x509.ExtKeyUsage{usage}
		issued, err := issue(leaf, ca.certificate, ca.key)
		require.NoError(t, err)
		own := t.TempDir()
		o := Options{CertFile: filepath.Join(own, "crt"), KeyFile: filepath.Join(own, "key"), TrustAnyServer: true}
		require.NoError(t, issued.Save(o.CertFile, o.KeyFile))
		return o
	}
	for _, kind := range []Kind{User, Member} {
		o := files("server", User, x509.ExtKeyUsageServerAuth)
		client := files("client", kind, x509.ExtKeyUsageClientAuth)
		o.ClientCertFile = client.CertFile
		o.ClientKeyFile = client.KeyFile
		o.CAFile = filepath.Join(dir, "ca.crt")
		o.TrustAnyServer = false
		o.VerifyClients = true
		o.Members = true
		o.Dials = true
		member := open(t, o)
		require.NoError(t, member.Check())
		require.NoError(t, errors.Join(handshake(member.Server(), member.Client())))
		require.NoError(t, member.Monitor(member.refresh().outbound.chain)())

		atServer, _ := handshake(member.Server(), open(t, files("user", User, x509.ExtKeyUsageClientAuth)).Client())
		require.Equal(t, kind == User, atServer == nil, "an OU keeps users out: %v", atServer)

		// A reload rejects a certificate with the wrong usage.
		for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
			next := files("renewed", kind, usage)
			require.NoError(t, os.Rename(next.CertFile, o.ClientCertFile))
			require.NoError(t, os.Rename(next.KeyFile, o.ClientKeyFile))
			expiry := member.Expiries()[1]
			require.Equal(t, o.ClientCertFile, expiry.File)
			require.Equal(t, usage == x509.ExtKeyUsageClientAuth, expiry.Name == "renewed")
		}
	}
}

// issueChain issues an intermediate CA, which then issues leaf. It returns the options that name the files of leaf.
func (a *Authority) issueChain(t *testing.T, leaf, intermediate *template) (o Options, intermediateFile string) {
	t.Helper()
	dir := t.TempDir()
	intermediateFile = filepath.Join(dir, "intermediate.crt")
	intermediateKey := filepath.Join(dir, "intermediate.key")
	parent, err := issue(intermediate, a.certificate, a.key)
	require.NoError(t, err)
	require.NoError(t, parent.Save(intermediateFile, intermediateKey))
	issuer, err := OpenAuthority(intermediateFile, intermediateKey)
	require.NoError(t, err)

	issued, err := issue(leaf, issuer.certificate, issuer.key)
	require.NoError(t, err)
	issued.Certificate = append(issued.Certificate, parent.Certificate...)
	o = Options{CertFile: filepath.Join(dir, "leaf.crt"), KeyFile: filepath.Join(dir, "leaf.key")}
	require.NoError(t, issued.Save(o.CertFile, o.KeyFile))
	return o, intermediateFile
}
