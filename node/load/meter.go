package load

import (
	"cmp"
	"hash/maphash"
	"iter"
	"slices"
	"sync"
	"time"
)

// period is the length of a Meter's counting periods. A report covers the current period and the previous one.
const period = 15 * time.Second

// Meter counts the recent requests of a node in at most 4 MiB. It has no background work, and is safe for concurrent
// use.
type Meter struct {
	created time.Time
	seed    maphash.Seed

	mu                sync.Mutex
	began             time.Duration // the start of the current period, relative to created
	current, previous *counts
}

// NewMeter returns an empty meter.
func NewMeter() *Meter {
	return &Meter{created: time.Now(), seed: maphash.MakeSeed(), current: new(counts), previous: new(counts)}
}

// Record adds to the usage of an activity. It allocates memory only while the meter grows to its capacity.
func (m *Meter) Record(a *Activity, u Usage) {
	hashes := m.hash(a)
	now := time.Since(m.created)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.advance(now)
	m.current.add(hashes, a, &u)
}

// advance starts a new period if the current one has ended. The caller must hold m.mu.
func (m *Meter) advance(now time.Duration) {
	if now < m.began+period {
		return
	}
	m.current, m.previous = m.previous, m.current
	m.current.reset()
	if now >= m.began+2*period {
		m.previous.reset()
	}
	m.began = now.Truncate(period)
}

// Watch describes an open watch.
type Watch struct {
	Client *Client
	// Operation is V2Watch or V3Watch.
	Operation string
	// Key is the first watched key.
	Key string
	// Lag is described at [Usage].
	Lag int64
}

// Report returns the average rates of the last 15 to 30 seconds, combined with the given open watches. Each list is
// limited to [MaxRows] rows for every [Order].
func (m *Meter) Report(watches []Watch) Report {
	open := new(counts)
	for _, w := range watches {
		a := Activity{Client: *w.Client, Operation: w.Operation, Prefix: PrefixOf(w.Key)}
		open.add(m.hash(&a), &a, &Usage{Watches: 1, Lag: w.Lag})
	}
	current, previous := m.rates()
	report := Merge(current, previous, open.report(time.Second))
	return report.transform(heaviest)
}

// rates returns the contributions of both periods to the average rates.
func (m *Meter) rates() (current, previous Report) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Since(m.created)
	m.advance(now)
	start := max(m.began-period, 0)
	elapsed := max(now-start, time.Second)
	return m.current.report(elapsed), m.previous.report(elapsed)
}

// hashes identify an activity in each table. The seed is secret, so clients cannot provoke collisions.
type hashes struct{ client, prefix, activity uint64 }

func (m *Meter) hash(a *Activity) hashes {
	// Like a share, a client's total includes all origins that it claims. It could otherwise hide by varying them.
	client := maphash.Comparable(m.seed, [...]string{a.Client.User, a.Client.Certificate, a.Client.Host})
	prefix := maphash.Bytes(m.seed, a.Prefix.Bytes())
	rest := maphash.Comparable(m.seed, [...]string{a.Operation, a.Client.Origin})
	return hashes{client: client, prefix: prefix, activity: client ^ prefix ^ rest}
}

// counts holds the usage of one period.
type counts struct {
	total      Usage
	clients    table[Client]
	prefixes   table[Prefix]
	activities table[Activity]
}

func (c *counts) add(h hashes, a *Activity, u *Usage) {
	c.total.add(u)
	c.clients.add(h.client, &a.Client, u)
	c.activities.add(h.activity, a, u)
	if a.Prefix.length > 0 {
		c.prefixes.add(h.prefix, &a.Prefix, u)
	}
}

func (c *counts) reset() {
	c.total = Usage{}
	c.clients.reset()
	c.prefixes.reset()
	c.activities.reset()
}

// report returns the counts as rates over the elapsed time.
func (c *counts) report(elapsed time.Duration) Report {
	row := func(a Activity, u Usage) Row {
		return Row{
			Name:          cmp.Or(a.Client.User, a.Client.Certificate),
			Authenticated: a.Client.User != "",
			Address:       a.Client.Address(),
			Operation:     a.Operation,
			Prefix:        append([]byte(nil), a.Prefix.Bytes()...),
			Usage:         u.per(elapsed.Seconds()),
		}
	}
	r := Report{Total: c.total.per(elapsed.Seconds())}
	for client, u := range c.clients.all() {
		client.Origin = "" // see Meter.hash
		r.Clients = append(r.Clients, row(Activity{Client: client}, u))
	}
	for prefix, u := range c.prefixes.all() {
		r.Prefixes = append(r.Prefixes, row(Activity{Prefix: prefix}, u))
	}
	for a, u := range c.activities.all() {
		r.Activities = append(r.Activities, row(a, u))
	}
	return r
}

const (
	tableBuckets  = 128
	bucketEntries = 16
)

// table is a hash table with a fixed capacity. Each bucket runs the Space-Saving algorithm of Metwally, Agrawal and
// El Abbadi: a new key replaces the lightest entry and inherits its weight. A key with more than a sixteenth of its
// bucket's weight is therefore always present. Usage is not inherited, so it is never overstated.
type table[K any] [tableBuckets]*bucket[K]

// bucket keeps the hashes and weights apart from their entries, so that a search reads few cache lines.
type bucket[K any] struct {
	hashes  [bucketEntries]uint64
	weights [bucketEntries]float64
	entries []entry[K]
}

type entry[K any] struct {
	key   K
	usage Usage
}

func (t *table[K]) add(hash uint64, key *K, u *Usage) {
	b := t[hash%tableBuckets]
	if b == nil {
		b = new(bucket[K])
		t[hash%tableBuckets] = b
	}
	i := slices.Index(b.hashes[:len(b.entries)], hash)
	if i < 0 {
		i = b.vacate()
		b.hashes[i] = hash
		b.entries[i].key = *key
		b.entries[i].usage = Usage{}
	}
	b.weights[i] += u.weight()
	b.entries[i].usage.add(u)
}

// vacate returns the index for a new key.
func (b *bucket[K]) vacate() int {
	if len(b.entries) < bucketEntries {
		b.entries = append(b.entries, entry[K]{})
		return len(b.entries) - 1
	}
	lightest := 0
	for i := range b.weights {
		if b.weights[i] < b.weights[lightest] {
			lightest = i
		}
	}
	return lightest
}

// reset empties the table, and keeps its memory for reuse.
func (t *table[K]) reset() {
	for _, b := range t {
		if b != nil {
			*b = bucket[K]{entries: b.entries[:0]}
		}
	}
}

func (t *table[K]) all() iter.Seq2[K, Usage] {
	return func(yield func(K, Usage) bool) {
		for _, b := range t {
			if b == nil {
				continue
			}
			for _, e := range b.entries {
				if !yield(e.key, e.usage) {
					return
				}
			}
		}
	}
}
