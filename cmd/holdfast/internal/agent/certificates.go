package agent

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"holdfast/node/logs"
	"holdfast/transport/certs"
)

// defaultExpiryWarning is a little less than the 30 days before expiry at which ACME clients and cert-manager renew.
const defaultExpiryWarning = 28 * 24 * time.Hour

// certificates are the TLS files of a node.
type certificates struct {
	stores []*certs.Store
	// warning is how long before its expiry a certificate is reported.
	warning time.Duration
	// automatic is the certificate file of --auto-tls.
	automatic string
}

// open reads the files of a port. of is "clients" or "members".
func (c *certificates) open(o certs.Options, of string, log *logs.Logger) (*certs.Store, error) {
	o.Changed = func(err error) {
		if err != nil {
			log.Warnf("cannot reload the TLS files for %s, will retry: %v", of, err)
			return
		}
		log.Infof("reloaded the TLS files for %s", of)
	}
	store, err := certs.Open(o)
	if err == nil {
		c.stores = append(c.stores, store)
	}
	return store, err
}

// check returns the reasons why others would reject the certificates.
func (c *certificates) check() (err error) {
	for _, s := range c.stores {
		if problem := s.Check(); problem != nil && (err == nil || err.Error() != problem.Error()) {
			err = errors.Join(err, problem)
		}
	}
	return err
}

// expiries returns one entry for each file. Both ports may use the same files.
func (c *certificates) expiries() (list []certs.Expiry) {
	for _, s := range c.stores {
		for _, e := range s.Expiries() {
			switch i := slices.IndexFunc(list, func(other certs.Expiry) bool { return other.File == e.File }); {
			case i < 0:
				list = append(list, e)
			case e.NotAfter.Before(list[i].NotAfter):
				list[i] = e
			}
		}
	}
	return list
}

// warnings describes the certificates that have expired or will expire soon.
func (c *certificates) warnings() (list []string) {
	for _, e := range c.expiries() {
		left, verb, advice := time.Until(e.NotAfter), "expires", `renew it with "holdfast cert renew", or replace the file`
		if left >= c.warning {
			continue
		}
		if left < 0 {
			verb = "expired"
		}
		if e.File == c.automatic {
			advice = "restart this node to replace it"
		}
		list = append(list, fmt.Sprintf("certificate %s (%q) %s at %s; %s", e.File, e.Name, verb, e.NotAfter.UTC().Format(time.RFC3339), advice))
	}
	return list
}

// ExpiryWarnings returns a message for each certificate in the files that expires soon. It ignores files that cannot be read.
func ExpiryWarnings(o certs.Options) []string {
	files := certificates{warning: defaultExpiryWarning}
	_, _ = files.open(o, "", nil)
	return files.warnings()
}
