package load

import (
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"holdfast/internal/fair"
)

func rangeBy(user, key string) *Activity {
	return &Activity{Client: Client{Client: fair.Client{User: user, Host: "host"}}, Operation: "Range", Prefix: PrefixOf(key)}
}

func TestPrefixOf(t *testing.T) {
	for key, want := range map[string]string{
		"":                           "",
		"/":                          "/",
		"/color":                     "/color",
		"jobs/1":                     "jobs/",
		"/registry/pods/":            "/registry/pods/",
		"/registry/pods/default/web": "/registry/pods/",
		strings.Repeat("x", 1000):    strings.Repeat("x", maxPrefixBytes),
	} {
		prefix := PrefixOf(key)
		assert.Equal(t, want, string(prefix.Bytes()))
	}
}

func TestRatesAreRecent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := NewMeter()
		for range 100 {
			m.Record(rangeBy("ann", "/a"), Usage{Requests: 5})
			<-time.After(time.Second)
			assert.InDelta(t, 5, m.Report(nil).Clients[0].Requests, 0.001)
		}
		<-time.After(2 * period)
		assert.Zero(t, m.Report(nil))
	})
}

func TestHeavyHittersSurviveFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const flood = 50_000
		m := NewMeter()
		m.Record(rangeBy("early", "/large/"), Usage{Requests: 1, SentBytes: 10 << 20})
		for i := range flood {
			m.Record(rangeBy("scanner", strconv.Itoa(i)), Usage{Requests: 1})
			m.Record(rangeBy(strconv.Itoa(i), "/popular/"), Usage{Requests: 1})
			if i >= flood/2 && i%50 == 0 {
				m.Record(rangeBy("late", "/loop/"), Usage{Requests: 1})
			}
		}
		report := m.Report(nil)
		assert.Len(t, report.Activities, MaxRows*len(Orders()))
		assert.Equal(t, "early", report.Top(ByBytes, 1).Activities[0].Name)

		top := report.Top(ByRequests, 1)
		assert.Equal(t, "late", top.Activities[0].Name)
		all := Usage{Requests: flood}
		assert.Equal(t, []Row{{Name: "scanner", Authenticated: true, Address: "host", Usage: all}}, top.Clients)
		assert.Equal(t, []Row{{Prefix: []byte("/popular/"), Usage: all}}, top.Prefixes)

		key := "/" + strings.Repeat("x", 50)
		assert.Zero(t, testing.AllocsPerRun(40, func() {
			key = key[1:]
			m.Record(rangeBy("scanner", key), Usage{Requests: 1})
		}))
	})
}

func TestUserSeesOnlyOwnUsage(t *testing.T) {
	watch := func(user, certificate, host, key string, lag int64) Watch {
		client := NewClient(fair.Client{User: user, Host: host}, certificate)
		return Watch{Client: &client, Operation: V3Watch, Key: key, Lag: lag}
	}
	report := Merge(
		NewMeter().Report([]Watch{watch("ann", "", "one", "/a", 2), watch("bob", "", "one", "/a", 9)}),
		NewMeter().Report([]Watch{watch("ann", "", "two", "/a", 3), watch(fair.Guests, "ann", "two", "/b", 9)}),
	)
	own := Usage{Watches: 2, Lag: 3}
	assert.Equal(t, Report{
		Total:      own,
		Clients:    []Row{{Name: "ann", Authenticated: true, Usage: own}},
		Prefixes:   []Row{{Prefix: []byte("/a"), Usage: own}},
		Activities: []Row{{Name: "ann", Authenticated: true, Operation: V3Watch, Prefix: []byte("/a"), Usage: own}},
	}, report.OfUser("ann"))
}

func TestOriginsDoNotDivideClient(t *testing.T) {
	var watches []Watch
	for _, origin := range []string{"10.0.0.1", "10.0.0.2"} {
		client := NewClient(fair.Client{Host: "proxy", Origin: origin}, "")
		watches = append(watches, Watch{Client: &client})
	}
	report := NewMeter().Report(watches)
	assert.Equal(t, []Row{{Address: "proxy", Usage: Usage{Watches: 2}}}, report.Clients)
	assert.Len(t, report.OfClient("proxy").Activities, 2)
	assert.Len(t, report.OfClient("10.0.0.1").Activities, 1)
}

func BenchmarkRecord(b *testing.B) {
	for _, prefixes := range []int{64, 65536} {
		b.Run(strconv.Itoa(prefixes)+" prefixes", func(b *testing.B) {
			keys := make([]string, prefixes)
			for i := range keys {
				keys[i] = "/registry/" + strconv.Itoa(i) + "/default/web"
			}
			m := NewMeter()
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				client := NewClient(fair.Client{Host: "10.0.0.7"}, "kube-apiserver")
				a := Activity{Client: client, Operation: "Put", Prefix: PrefixOf(keys[i%prefixes])}
				m.Record(&a, Usage{Requests: 1, ReceivedBytes: 300, SentBytes: 30, Seconds: 0.002})
			}
		})
	}
}
