// Package storage runs the tests of Kubernetes' storage layer against Holdfast.
package storage

import (
	"context"
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	clientv3 "go.etcd.io/etcd/client/v3"
	etcdkubernetes "go.etcd.io/etcd/client/v3/kubernetes"
	"go.uber.org/zap"
	"k8s.io/apimachinery/pkg/api/apitesting"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apiserver/pkg/apis/example"
	examplev1 "k8s.io/apiserver/pkg/apis/example/v1"
	"k8s.io/apiserver/pkg/features"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/etcd3"
	storagefeature "k8s.io/apiserver/pkg/storage/feature"
	suite "k8s.io/apiserver/pkg/storage/testing"
	"k8s.io/apiserver/pkg/storage/value"
	"k8s.io/apiserver/pkg/util/feature"
	gates "k8s.io/component-base/featuregate/testing"
	"k8s.io/utils/clock"

	"holdfast/jepsen/external/etcd37"
)

// storageTest is a test function of the suite, with its additional arguments bound.
type storageTest func(context.Context, *testing.T, *store)

// on adapts a test function that takes only a store, as any of the suite's interfaces S.
func on[S any](test func(context.Context, *testing.T, S)) storageTest {
	return func(ctx context.Context, t *testing.T, s *store) { test(ctx, t, any(s).(S)) }
}

// with adapts a test function that takes one more argument.
func with[S, A any](test func(context.Context, *testing.T, S, A), argument func(*store) A) storageTest {
	return func(ctx context.Context, t *testing.T, s *store) { test(ctx, t, any(s).(S), argument(s)) }
}

// storageTests lists all test functions of the suite except RunTestOptionalWatchBookmarksWithCorrectResourceVersion.
// That one tests bookmarks that kube-apiserver's cache generates, and Kubernetes does not run it against etcd either.
var storageTests = map[string]storageTest{
	"Create":                                     with(suite.RunTestCreate, (*store).keyValidation),
	"CreateWithTTL":                              on(suite.RunTestCreateWithTTL),
	"CreateWithKeyExist":                         on(suite.RunTestCreateWithKeyExist),
	"Get":                                        with(suite.RunTestGet, (*store).increaseRevision),
	"KeySchema":                                  on(suite.RunTestKeySchema),
	"UnconditionalDelete":                        on(suite.RunTestUnconditionalDelete),
	"ConditionalDelete":                          on(suite.RunTestConditionalDelete),
	"DeleteWithSuggestion":                       on(suite.RunTestDeleteWithSuggestion),
	"DeleteWithSuggestionAndConflict":            on(suite.RunTestDeleteWithSuggestionAndConflict),
	"DeleteWithConflict":                         on(suite.RunTestDeleteWithConflict),
	"DeleteWithSuggestionOfDeletedObject":        on(suite.RunTestDeleteWithSuggestionOfDeletedObject),
	"ValidateDeletionWithSuggestion":             on(suite.RunTestValidateDeletionWithSuggestion),
	"ValidateDeletionWithOnlySuggestionValid":    on(suite.RunTestValidateDeletionWithOnlySuggestionValid),
	"PreconditionalDeleteWithSuggestion":         on(suite.RunTestPreconditionalDeleteWithSuggestion),
	"PreconditionalDeleteWithOnlySuggestionPass": on(suite.RunTestPreconditionalDeleteWithOnlySuggestionPass),
	"DeleteWithConflictAndMissingExpectedTransformOrDecodeError": func(ctx context.Context, t *testing.T, s *store) {
		suite.RunTestDeleteWithConflictAndMissingExpectedTransformOrDecodeError(ctx, t, s, s.codec.failing.Store)
	},
	"DeleteExpectedTransformOrDecodeError": func(ctx context.Context, t *testing.T, s *store) {
		suite.RunTestDeleteExpectedTransformOrDecodeError(ctx, t, s, s.codec.failing.Store)
	},
	"DeleteWithSuggestionAndMissingExpectedTransformOrDecodeError": func(ctx context.Context, t *testing.T, s *store) {
		suite.RunTestDeleteWithSuggestionAndMissingExpectedTransformOrDecodeError(ctx, t, s)
	},

	"GuaranteedUpdate":                          with(suite.RunTestGuaranteedUpdate, (*store).keyValidation),
	"GuaranteedUpdateWithTTL":                   on(suite.RunTestGuaranteedUpdateWithTTL),
	"GuaranteedUpdateChecksStoredData":          on(suite.RunTestGuaranteedUpdateChecksStoredData),
	"GuaranteedUpdateWithConflict":              on(suite.RunTestGuaranteedUpdateWithConflict),
	"GuaranteedUpdateWithSuggestionAndConflict": on(suite.RunTestGuaranteedUpdateWithSuggestionAndConflict),
	"TransformationFailure":                     on(suite.RunTestTransformationFailure),
	"OptimisticConcurrency": func(ctx context.Context, t *testing.T, s *store) {
		suite.RunTestOptimisticConcurrency(ctx, t, s, false, s.lists)
	},
	"UpdateOnce": func(ctx context.Context, t *testing.T, s *store) { suite.RunTestUpdateOnce(ctx, t, s, "", s.codec) },
	"DeleteOnce": func(ctx context.Context, t *testing.T, s *store) { suite.RunTestDeleteOnce(ctx, t, s, "", s.codec) },

	"GetListRecursivePrefix":         on(suite.RunTestGetListRecursivePrefix),
	"GetListWithoutErrorAggregation": with(suite.RunTestGetListWithoutErrorAggregation, corruptionError),
	"GetListWithErrorAggregation": func(ctx context.Context, t *testing.T, s *store) {
		s.Interface = etcd3.NewStoreWithUnsafeCorruptObjectDeletion(s.Interface, pods)
		suite.RunTestGetListWithErrorAggregation(ctx, t, s, corruptionError(s))
	},
	"GetListNonRecursive": func(ctx context.Context, t *testing.T, s *store) {
		suite.RunTestGetListNonRecursive(ctx, t, s.write, s)
	},
	"ListContinuation":             with(suite.RunTestListContinuation, (*store).callsValidation),
	"ListPaginationRareObject":     with(suite.RunTestListPaginationRareObject, (*store).callsValidation),
	"ListContinuationWithFilter":   with(suite.RunTestListContinuationWithFilter, (*store).callsValidation),
	"ListInconsistentContinuation": with(suite.RunTestListInconsistentContinuation, (*store).compaction),
	"ListResourceVersionMatch":     on(suite.RunTestListResourceVersionMatch),
	"ListPaging":                   on(suite.RunTestListPaging),
	"NamespaceScopedList":          on(suite.RunTestNamespaceScopedList),
	"List": func(ctx context.Context, t *testing.T, s *store) {
		suite.RunTestList(ctx, t, s, s.compaction(), false, s.lists)
	},
	"ConsistentList": func(ctx context.Context, t *testing.T, s *store) {
		suite.RunTestConsistentList(ctx, t, s, s.write, false, true, false)
	},
	"CompactRevision": func(ctx context.Context, t *testing.T, s *store) {
		suite.RunTestCompactRevision(ctx, t, s, s.write, s.compaction())
	},
	"Stats": func(ctx context.Context, t *testing.T, s *store) {
		require.NoError(t, s.EnableResourceSizeEstimation(s.keys))
		suite.RunTestStats(ctx, t, s, s.codec, s.prefix, true)
	},

	"Watch":                     on(suite.RunTestWatch),
	"WatchFromZero":             with(suite.RunTestWatchFromZero, (*store).compaction),
	"WatchFromNonZero":          on(suite.RunTestWatchFromNonZero),
	"DeleteTriggerWatch":        on(suite.RunTestDeleteTriggerWatch),
	"DelayedWatchDelivery":      on(suite.RunTestDelayedWatchDelivery),
	"WatchError":                on(suite.RunTestWatchError),
	"WatchWithUnsafeDelete":     with(suite.RunTestWatchWithUnsafeDelete, corruptionError),
	"WatchContextCancel":        on(suite.RunTestWatchContextCancel),
	"WatcherTimeout":            on(suite.RunTestWatcherTimeout),
	"WatchInitializationSignal": on(suite.RunTestWatchInitializationSignal),
	"ProgressNotify":            with(suite.RunOptionalTestProgressNotify, (*store).increaseRevision),
	"ClusterScopedWatch":        on(suite.RunTestClusterScopedWatch),
	"NamespaceScopedWatch":      on(suite.RunTestNamespaceScopedWatch),
	"WatchDispatchBookmarkEvents": with(suite.RunTestWatchDispatchBookmarkEvents,
		func(*store) bool { return false }),
	"SendInitialEventsBackwardCompatibility": on(suite.RunSendInitialEventsBackwardCompatibility),
	"WatchSemantics":                         on(suite.RunWatchSemantics),
	"WatchSemanticInitialEventsExtended":     on(suite.RunWatchSemanticInitialEventsExtended),
	"WatchListMatchSingle":                   on(suite.RunWatchListMatchSingle),
	"WatchErrorIsBlockingFurtherEvents":      on(suite.RunWatchErrorIsBlockingFurtherEvents),
	"WatchMultiKeyTransaction":               with(suite.RunTestWatchMultiKeyTransaction, func(s *store) *clientv3.Client { return s.client }),
	"WatchWithoutPrevKVReverseError":         with(suite.RunTestWatchWithoutPrevKVReverseError, func(*store) error { return errBadKey }),
	"WatchWithoutPrevKV": func(ctx context.Context, t *testing.T, s *store) {
		recorder := suite.NewWatchRecorder(s.client.Watcher)
		s.client.Watcher = recorder
		suite.RunTestWatchDeleteEventObjectHaveLatestRV(ctx, t, s, true, true, recorder)
	},
	"WatchDeleteEventObjectHaveLatestRV": func(ctx context.Context, t *testing.T, s *store) {
		suite.RunTestWatchDeleteEventObjectHaveLatestRV(ctx, t, s, true, false, nil)
	},
	"WatchResync": func(ctx context.Context, t *testing.T, s *store) {
		suite.RunTestWatchResync(ctx, t, s, false, false, s.compaction(), nil, nil)
	},
}

var errBadKey = errors.New("injected failure to parse a key")

// keyParsers lists the tests whose store derives the name of a deleted object from its key, instead of its previous value.
var keyParsers = map[string]storage.ReverseKeyFunc{
	"Watch":                          suite.PodReverseKeyFunc("/pods", true),
	"WatchWithoutPrevKV":             suite.PodReverseKeyFunc("/pods", true),
	"WatchWithoutPrevKVReverseError": func(string) (string, string, error) { return "", "", errBadKey },
}

// TestKubernetesStorageSuite runs each test function against a new member. Kubernetes lists with RangeStream by
// default, so the tests that depend on this run a second time with Range, as in Kubernetes 1.36 and earlier.
func TestKubernetesStorageSuite(t *testing.T) {
	for name, test := range storageTests {
		t.Run(name, func(t *testing.T) {
			if name == "GetListWithoutErrorAggregation" {
				gates.SetFeatureGateDuringTest(t, feature.DefaultFeatureGate,
					features.AllowUnsafeMalformedObjectDeletion, false)
			}
			test(t.Context(), t, newStore(t, keyParsers[name]))
			assert.True(t, storagefeature.DefaultFeatureSupportChecker.Supports(storage.RangeStream), "fell back to Range")
		})
	}
	for _, name := range []string{
		"List", "ConsistentList", "WatchSemantics", "WatchSemanticInitialEventsExtended", "WatchListMatchSingle",
	} {
		t.Run(name+" without RangeStream", func(t *testing.T) {
			gates.SetFeatureGateDuringTest(t, feature.DefaultFeatureGate, features.EtcdRangeStream, false)
			storageTests[name](t.Context(), t, newStore(t, keyParsers[name]))
		})
	}
}

var pods = schema.GroupResource{Resource: "pods"}

// store is Kubernetes' etcd3 store with the hooks that the test functions require.
type store struct {
	storage.Interface
	client      *clientv3.Client
	codec       *breakableCodec
	prefix      *suite.PrefixTransformer
	transformer replaceableTransformer
	lists       *suite.KubernetesRecorder
}

func newStore(t *testing.T, parseKey storage.ReverseKeyFunc) *store {
	cluster := etcd37.Start(t, 1, "--watch-progress-notify-interval=1s")
	client, err := etcdkubernetes.New(clientv3.Config{Endpoints: cluster.URLs(), Logger: zap.NewNop()})
	require.NoError(t, err)
	t.Cleanup(func() { client.Close() })

	scheme := runtime.NewScheme()
	metav1.AddToGroupVersion(scheme, metav1.SchemeGroupVersion)
	require.NoError(t, errors.Join(example.AddToScheme(scheme), examplev1.AddToScheme(scheme)))
	s := &store{
		client: client.Client,
		codec: &breakableCodec{
			Codec: apitesting.TestCodec(serializer.NewCodecFactory(scheme), examplev1.SchemeGroupVersion),
		},
		prefix: suite.NewPrefixTransformer([]byte("test!"), false),
		lists:  suite.NewKubernetesRecorder(client.Kubernetes),
	}
	s.transformer.set(s.prefix)
	client.KV = suite.NewKVRecorder(client.KV, s.lists)
	client.Kubernetes = s.lists

	compactor := etcd3.NewCompactor(client.Client, 0, clock.RealClock{}, nil)
	t.Cleanup(compactor.Stop)
	leases := etcd3.NewDefaultLeaseManagerConfig()
	leases.ReuseDurationSeconds = 1 // the default would extend a TTL beyond the tests' timeouts
	versioner := storage.APIObjectVersioner{}
	inner, err := etcd3.New(client, compactor, s.codec,
		func() runtime.Object { return &example.Pod{} }, func() runtime.Object { return &example.PodList{} },
		parseKey, "", "/pods/", pods, &s.transformer, leases, etcd3.NewDefaultDecoder(s.codec, versioner), versioner)
	require.NoError(t, err)
	t.Cleanup(inner.Close)
	s.Interface = inner
	return s
}

func (s *store) UnderlyingStorage() storage.Interface { return s.Interface }

func (s *store) UpdateTransformer(modify suite.TransformerModifier) (revert func()) {
	s.transformer.set(modify(s.prefix))
	return func() { s.transformer.set(s.prefix) }
}

func (s *store) UpdatePrefixTransformer(modify suite.PrefixTransformerModifier) (revert func()) {
	modified := *s.prefix
	return s.UpdateTransformer(func(value.Transformer) value.Transformer { return modify(&modified) })
}

// write writes a key that is not a pod, and returns the new revision.
func (s *store) write(ctx context.Context, t *testing.T) int64 {
	response, err := s.client.Put(ctx, "unrelated", "")
	require.NoError(t, err)
	return response.Header.Revision
}

func (s *store) increaseRevision() suite.IncreaseRVFunc { return s.write }

func (s *store) keys(ctx context.Context) (keys []string, err error) {
	response, err := s.client.Get(ctx, "/pods/", clientv3.WithPrefix(), clientv3.WithKeysOnly())
	if err != nil {
		return nil, err
	}
	for _, kv := range response.Kvs {
		keys = append(keys, string(kv.Key))
	}
	return keys, nil
}

func (s *store) keyValidation() suite.KeyValidation {
	return func(ctx context.Context, t *testing.T, key string) {
		response, err := s.client.Get(ctx, key)
		require.NoError(t, err)
		require.Len(t, response.Kvs, 1)
	}
}

// callsValidation checks that a list decoded the expected number of objects.
func (s *store) callsValidation() suite.CallsValidation {
	return func(t *testing.T, _, objects uint64) {
		assert.Equal(t, objects, s.prefix.GetReadsAndReset())
	}
}

// compaction compacts as kube-apiserver does, and waits until the store's watch has reported the compaction.
func (s *store) compaction() suite.Compaction {
	var version int64
	return func(ctx context.Context, t *testing.T, resourceVersion string) {
		revision, err := strconv.ParseInt(resourceVersion, 10, 64)
		require.NoError(t, err)
		version, _, _, err = etcd3.Compact(ctx, s.client, version, revision)
		require.NoError(t, err)
		require.Eventually(t, func() bool { return s.CompactRevision() == revision }, time.Minute, 20*time.Millisecond)
	}
}

// corruptionError returns the unexported error with which Kubernetes marks an object as corrupt.
func corruptionError(s *store) error {
	_, _, err := etcd3.WithCorruptObjErrorHandlingTransformer(s.prefix).TransformFromStorage(context.Background(), nil,
		value.DefaultContext{})
	return err
}

// replaceableTransformer delegates to a transformer that can be replaced while the store uses it.
type replaceableTransformer struct {
	current atomic.Pointer[value.Transformer]
}

func (r *replaceableTransformer) set(t value.Transformer) { r.current.Store(&t) }

func (r *replaceableTransformer) TransformFromStorage(
	ctx context.Context, data []byte, c value.Context,
) ([]byte, bool, error) {
	return (*r.current.Load()).TransformFromStorage(ctx, data, c)
}

func (r *replaceableTransformer) TransformToStorage(ctx context.Context, data []byte, c value.Context) ([]byte, error) {
	return (*r.current.Load()).TransformToStorage(ctx, data, c)
}

// breakableCodec cannot decode while failing is set.
type breakableCodec struct {
	runtime.Codec
	failing atomic.Bool
}

func (c *breakableCodec) Decode(
	data []byte, kind *schema.GroupVersionKind, into runtime.Object,
) (runtime.Object, *schema.GroupVersionKind, error) {
	if c.failing.Load() {
		return nil, nil, errors.New("injected failure")
	}
	return c.Codec.Decode(data, kind, into)
}
