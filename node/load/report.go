package load

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"holdfast/internal/render"
)

// MaxRows is the number of rows that a member reports for each [Order].
const MaxRows = 200

// Report is the recent load of a member or a cluster. Its methods do not modify it.
type Report struct {
	// Total includes the usage of rows that were omitted.
	Total Usage `json:"total"`
	// Clients has a row for each name and address, and Prefixes a row for each prefix.
	Clients  []Row `json:"clients"`
	Prefixes []Row `json:"prefixes"`
	// Activities has a row for each combination of client, operation and prefix.
	Activities []Row `json:"activities"`
}

// Row is the usage of a client, a prefix or an activity. The fields that do not apply are empty.
type Row struct {
	// Name is a user or token if Authenticated is set, and otherwise the common name of a certificate, if any.
	Name          string `json:"name,omitempty"`
	Authenticated bool   `json:"authenticated,omitempty"`
	Address       string `json:"address,omitempty"`
	Operation     string `json:"operation,omitempty"`
	Prefix        []byte `json:"prefix,omitempty"`
	Usage
}

// Order is a measure by which rows are sorted, largest first.
type Order string

// Order values.
const (
	ByRequests Order = "requests"
	ByBytes    Order = "bytes" // received and sent
	ByTime     Order = "time"
	ByErrors   Order = "errors"
	ByWatches  Order = "watches"
	ByLag      Order = "lag"
)

// Orders returns all valid orders.
func Orders() []Order { return []Order{ByRequests, ByBytes, ByTime, ByErrors, ByWatches, ByLag} }

func (o Order) measure(u *Usage) float64 {
	switch o {
	case ByBytes:
		return u.ReceivedBytes + u.SentBytes
	case ByTime:
		return u.Seconds
	case ByErrors:
		return u.Errors
	case ByWatches:
		return float64(u.Watches)
	case ByLag:
		return float64(u.Lag)
	default:
		return u.Requests
	}
}

// compare breaks ties, so that rows do not change places between reports.
func (o Order) compare(a, b Row) int {
	byUsage := cmp.Or(cmp.Compare(o.measure(&b.Usage), o.measure(&a.Usage)), cmp.Compare(b.weight(), a.weight()))
	if byUsage != 0 {
		return byUsage
	}
	return cmp.Or(
		strings.Compare(a.Name, b.Name),
		strings.Compare(a.Address, b.Address),
		strings.Compare(a.Operation, b.Operation),
		bytes.Compare(a.Prefix, b.Prefix),
	)
}

// Merge returns the sum of reports. The order of its rows is unspecified.
func Merge(reports ...Report) Report {
	var sum Report
	for _, r := range reports {
		sum.Total.add(&r.Total)
		sum.Clients = append(sum.Clients, r.Clients...)
		sum.Prefixes = append(sum.Prefixes, r.Prefixes...)
		sum.Activities = append(sum.Activities, r.Activities...)
	}
	return sum.transform(combine)
}

// Top returns the first rows of each list in the given order. The lists are not nil. limit must not be negative.
func (r Report) Top(order Order, limit int) Report {
	return r.transform(func(rows []Row) []Row {
		sorted := append([]Row{}, rows...)
		slices.SortFunc(sorted, order.compare)
		return sorted[:min(len(sorted), limit)]
	})
}

// OfUser returns the part of the report that an authenticated user or token has caused, without addresses.
func (r Report) OfUser(name string) Report {
	var own []Row
	for _, row := range r.Activities {
		if row.Authenticated && row.Name == name {
			row.Address = ""
			own = append(own, row)
		}
	}
	return summarize(own)
}

// OfClient returns the part of the report that the clients with the given name, address or "NAME (ADDRESS)" have caused.
// A proxied request matches both of its addresses. The argument must not be empty.
func (r Report) OfClient(nameOrAddress string) Report {
	return summarize(slices.DeleteFunc(slices.Clone(r.Activities), func(row Row) bool {
		origin, proxy, _ := strings.Cut(row.Address, " via ")
		printed := render.QuoteName(row.Name) + " (" + render.QuoteName(row.Address) + ")"
		return !slices.Contains([]string{row.Name, row.Address, origin, proxy, printed}, nameOrAddress)
	}))
}

// summarize returns a report that consists of the given activities.
func summarize(activities []Row) Report {
	r := Report{Activities: activities}
	for _, a := range activities {
		r.Total.add(&a.Usage)
		r.Clients = append(r.Clients, Row{Name: a.Name, Authenticated: a.Authenticated, Address: a.Address, Usage: a.Usage})
		if len(a.Prefix) > 0 {
			r.Prefixes = append(r.Prefixes, Row{Prefix: a.Prefix, Usage: a.Usage})
		}
	}
	return r.transform(combine)
}

// transform applies f to each list.
func (r Report) transform(f func([]Row) []Row) Report {
	return Report{Total: r.Total, Clients: f(r.Clients), Prefixes: f(r.Prefixes), Activities: f(r.Activities)}
}

// combine adds up the rows that differ only in their usage.
func combine(rows []Row) (combined []Row) {
	type subject struct {
		name, address, operation, prefix string
		authenticated                    bool
	}
	indexes := map[subject]int{}
	for _, row := range rows {
		s := subject{
			name:          row.Name,
			address:       row.Address,
			operation:     row.Operation,
			prefix:        string(row.Prefix),
			authenticated: row.Authenticated,
		}
		if i, ok := indexes[s]; ok {
			combined[i].add(&row.Usage)
			continue
		}
		indexes[s] = len(combined)
		combined = append(combined, row)
	}
	return combined
}

// heaviest reorders rows, and returns a part that includes the first MaxRows of every order.
func heaviest(rows []Row) []Row {
	kept := 0
	for _, order := range Orders() {
		slices.SortFunc(rows[kept:], order.compare)
		kept = min(kept+MaxRows, len(rows))
	}
	return rows[:kept]
}
