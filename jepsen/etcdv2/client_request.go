package etcdv2

import (
	"bytes"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"holdfast/jepsen"
	"holdfast/jepsen/internal/values"
)

// errNothingToCompare is returned for a CAS or CAD without a condition, which etcd would apply unconditionally.
var errNothingToCompare = errors.New("no value or index to compare with; set Prev or PrevIndex")

// errNothingSaved is returned for a Restore without a preceding Save.
var errNothingSaved = errors.New("no snapshot was saved; set KeepArchive and run a Save first")

// build appends the request for o to c.out.
func (c *Client) build(o *jepsen.Operation) error {
	faulty, _ := invalidParameterOf(o)
	c.form = append(c.form[:0], faulty...)
	method, err := c.parameters(o)
	if err != nil {
		return fmt.Errorf("build request: %s: %w", o.Op, err)
	}
	if !strings.HasPrefix(o.Key, "/") && o.Op != jepsen.Manage {
		return fmt.Errorf("build request: key %q does not start with a slash", o.Key)
	}
	path := "/v2/keys" + (&url.URL{Path: o.Key}).EscapedPath()
	if hasVariant(o, trailingSlash) {
		path += "/"
	}
	if o.Op.Saves() || o.Op == jepsen.Restore {
		path = savePath
	}
	if o.Op.ChangesAccess() {
		path = accessPath + o.Key
	}
	if changesRange(o) {
		method = "POST"
		path = "/v3/auth" + o.Key
	}
	if o.Op == jepsen.Manage {
		var uri, query string
		method, uri, _ = strings.Cut(o.Key, " ")
		path, query, _ = strings.Cut(uri, "?")
		c.form = append(c.form, query...)
	}
	c.out = append(append(append(c.out, method...), ' '), path...)
	// The server accepts parameters in the URL for every method, but in the body only for PUT and POST.
	hasBody := method == "PUT" || method == "POST"
	body := c.form
	query := []byte(nil)
	if !hasBody || hasVariant(o, inQuery) || o.Op == jepsen.Manage {
		body, query = nil, c.form
	}
	o.User = c.userFor(o.Op)
	if hasVariant(o, tokenInQuery) {
		query = append(append(bytes.Clone(query), "&token="...), c.Token.Text...)
	}
	if o.Op == jepsen.Restore {
		if body, err = c.archive.upload(o); err != nil {
			return fmt.Errorf("build request: %w", err)
		}
	}
	if o.Op.ChangesAccess() || o.Op == jepsen.Manage && hasBody {
		body = []byte(o.Arg)
	}
	if len(query) > 0 {
		c.out = append(append(c.out, '?'), query...)
	}
	c.out = append(append(c.out, " HTTP/1.1\r\nHost: "...),
		strings.TrimPrefix(strings.TrimRight(c.Endpoint, "/"), "http://")...)
	switch {
	case hasVariant(o, tokenAsKey):
		c.out = append(append(c.out, "\r\nX-Consul-Token: "...), c.Token.Text...)
	case !hasVariant(o, tokenInQuery):
		c.appendAuthorization(o.User)
	}
	if hasVariant(o, connectionClose) {
		c.out = append(c.out, "\r\nConnection: close"...)
	}
	if hasVariant(o, expectContinue) {
		c.out = append(c.out, "\r\nExpect: 100-continue"...)
	}
	if hasBody {
		c.out = append(c.out, "\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: "...)
		c.out = strconv.AppendInt(c.out, int64(len(body)), 10)
	}
	c.out = append(c.out, "\r\n\r\n"...)
	c.out = append(c.out, body...)
	return nil
}

// parameters fills c.form and returns the method.
func (c *Client) parameters(o *jepsen.Operation) (method string, err error) {
	if o.Op.Reads() {
		c.readParameters(o)
		if o.Op == jepsen.Head {
			return "HEAD", nil
		}
		return "GET", nil
	}
	method = "PUT"
	switch o.Op {
	case jepsen.Write, jepsen.Create, jepsen.Update, jepsen.CAS:
		c.set("value", values.Expand(o.Arg))
	case jepsen.InOrder:
		method = "POST"
		c.set("value", values.Expand(o.Arg))
	case jepsen.Refresh:
		c.set("refresh", "true")
	case jepsen.MakeDir, jepsen.SetDir:
		c.set("dir", "true")
	case jepsen.Restore:
		o.Archive = c.archive.index
		o.ArchiveEntry = c.archive.entry
		if len(c.archive.body) == 0 {
			return "", errNothingSaved
		}
	case jepsen.PutAccess:
	case jepsen.PostAccess:
		method = "POST"
	case jepsen.Delete, jepsen.CAD, jepsen.RemoveDir, jepsen.RemoveAll, jepsen.DeleteAccess:
		method = "DELETE"
	default:
		return "", errors.New("unknown operation")
	}
	switch o.Op {
	case jepsen.Create, jepsen.MakeDir:
		c.set("prevExist", "false")
		if hasVariant(o, ignoredPrevValue) {
			c.set("prevValue", "another")
		}
	case jepsen.Update, jepsen.Refresh:
		if !hasVariant(o, refreshBySet) {
			c.set("prevExist", "true")
		}
		if compares(o) {
			err = c.compare(o)
		}
	case jepsen.CAS, jepsen.CAD:
		err = c.compare(o)
		if hasVariant(o, mustExist) {
			c.set("prevExist", "true")
		}
	case jepsen.RemoveDir:
		c.set("dir", "true")
	case jepsen.RemoveAll:
		c.set("recursive", "true")
	}
	if o.TTL != 0 && method != "DELETE" {
		c.set("ttl", strconv.FormatInt(o.TTL, 10))
	}
	if hasVariant(o, noValueOnSuccess) {
		c.set("noValueOnSuccess", "true")
	}
	return method, err
}

func (c *Client) readParameters(o *jepsen.Operation) {
	switch o.Op {
	case jepsen.Read, jepsen.Head:
		c.set("quorum", "true")
	case jepsen.List:
		c.set("quorum", "true")
		c.set("recursive", "true")
	case jepsen.LocalList:
		c.set("recursive", "true")
	case jepsen.Save, jepsen.StaleSave:
		c.saveParameters(o)
	case jepsen.Watch, jepsen.Stream:
		c.set("wait", "true")
		if o.Op == jepsen.Stream {
			c.set("stream", "true")
		}
		if o.Recursive {
			c.set("recursive", "true")
		}
		if o.WaitIndex != 0 {
			c.set("waitIndex", strconv.FormatUint(o.WaitIndex, 10))
		}
	}
	if hasVariant(o, sortedRead) || (o.Op == jepsen.List || o.Op == jepsen.LocalList) && !hasVariant(o, unsortedList) {
		c.set("sorted", "true")
	}
	if hasVariant(o, ignoredWait) {
		c.set("wait", "true")
	}
}

func (c *Client) compare(o *jepsen.Operation) error {
	if o.Prev == "" && o.PrevIndex == 0 {
		return errNothingToCompare
	}
	if o.Prev != "" {
		c.set("prevValue", values.Expand(o.Prev))
	}
	if o.PrevIndex != 0 {
		c.set("prevIndex", strconv.FormatUint(o.PrevIndex, 10))
	}
	return nil
}

func (c *Client) set(name, value string) {
	if len(c.form) > 0 {
		c.form = append(c.form, '&')
	}
	c.form = append(append(append(c.form, name...), '='), url.QueryEscape(value)...)
}
