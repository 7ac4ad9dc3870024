package daemoncmd

import (
	"cmp"
	"context"
	"net"
	"os"
	"slices"
	"strconv"
	"time"

	"holdfast/cmd/holdfast/internal/bucket"
	"holdfast/cmd/holdfast/internal/host"
	"holdfast/cmd/holdfast/internal/limits"
	"holdfast/cmd/internal/program"
	"holdfast/httpd"
	"holdfast/internal/logs"
	"holdfast/kernel/mvcc"
	"holdfast/node"
	"holdfast/node/backup"
	"holdfast/node/backup/replay"
	"holdfast/node/backup/schedule"
	"holdfast/node/bootstrap"
	"holdfast/node/gossip"
	"holdfast/node/health"
	"holdfast/node/keystore"
	"holdfast/transport"
)

// tuneReplica sets replica options that have no flags. It is replaced only in builds with fault injection (see
// faults.go).
var tuneReplica = func(c node.ReplicaConfig) node.ReplicaConfig { return c }

// now is the wall clock used by the bootstrap API. It is replaced only in builds with fault injection.
var now = time.Now

// environment holds what a node needs from its process. The zero value is sufficient for [node.CheckStart].
type environment struct {
	limits      limits.Limits
	peers       transport.Network
	log         *logs.Logger
	warnings    func() []string
	certificate func() health.Certificate
	onResize    func(size int64)
}

// nodeConfig returns the node's complete configuration. Callers must not change it. Every setting is in one literal, so
// that a flag and a limit for the same field do not compile.
func nodeConfig(o *Options, env environment) node.Config {
	secrets := keystore.New(cmp.Or(o.SecretsKeyFile, keystore.KeyFile(o.DataDir)), o.SecretReferences...)
	v3Limits, _ := o.clientLimits(env.limits)
	return node.Config{
		Config: node.ClusterConfig{
			Name:            o.Name,
			DataDir:         o.DataDir,
			Network:         env.peers,
			ListenPeer:      o.listenPeerAddrs(),
			PeerURLs:        o.AdvertisePeerURLs,
			DefaultPeerURLs: o.DefaultPeerURLs,
			ClientURLs:      o.AdvertiseClientURLs,
			Initial:         o.InitialCluster,
			Existing:        o.InitialClusterState == stateExisting,
			Token:           o.InitialClusterToken,
			ForceNewCluster: o.ForceNewCluster,
			Capacity:        env.limits.Capacity,
			HistoryEvents:   o.HistoryEvents,
			QuotaBytes:      o.QuotaBytes,
			Retention:       o.Retention,
			Log:             env.log,
			Build:           program.Version,
			Datacenter:      o.Datacenter,
			Mode:            o.Mode,
			Bootstrap:       o.Bootstrap,
			BootstrapExpect: o.BootstrapExpect,
			DeadServerAfter: o.DeadServerAfter,
			Join:            o.Join,
			RetryJoin:       o.RetryJoin,
			JoinCredential:  node.Credential{Authorization: o.JoinAuthorization, NeedsTLS: o.dialsPeersWithTLS()},
			LookupHost:      net.DefaultResolver.LookupHost,
			StartGossip:     gossipStarter(o),
			ReadEtcdRestore: etcdRestoreReader(o.EtcdWALDir, env.log),
			Replica: tuneReplica(node.ReplicaConfig{
				ElectionTimeout:   o.ElectionTimeout,
				HeartbeatInterval: o.HeartbeatInterval,
				SnapshotEntries:   o.SnapshotCount,
				SnapshotBytes:     env.limits.SnapshotLog,
				TrailingBytes:     env.limits.TrailingLog,
				SegmentBytes:      int(env.limits.LogSegment),
				BufferBytes:       env.limits.Buffers,
				WatchBytes:        env.limits.Watches,
				Warnings:          env.warnings,
				Certificate:       env.certificate,
				OnResize:          env.onResize,
			}),
			Fatal: func(err error) {
				// The Raft log cannot be written or read. The member must stop responding to its peers immediately,
				// without draining.
				env.log.Errorf("fatal: %v; exiting (see docs/guides/troubleshooting.md)", err)
				env.log.Flush()
				os.Exit(1)
			},
		},
		Revision:     program.Revision(),
		Secrets:      secrets,
		Backups:      backup.Locations{Dirs: o.BackupDirs, S3: tableBuckets{buckets: bucket.Secret(secrets.Resolve), keyFile: o.SnapshotKeyFile}},
		Schedule:     scheduleConfig(o, secrets, env.log),
		Checks:       bootstrapConfig(o),
		V3Limits:     v3Limits,
		LoginTimeout: o.LoginTimeout,
		BcryptCost:   o.BcryptCost,
		MaxLearners:  o.MaxLearners,

		InitialRootPassword: o.InitialRootPassword,
		InitialData:         o.InitialData.opener(env.log),
		UsersFile:           o.UsersFile,
	}
}

// clientLimits returns the limits on v3 requests and on the client ports.
func (o *Options) clientLimits(limit limits.Limits) (mvcc.Limits, httpd.Limits) {
	conns := limit.ClientConns
	if o.Mode == node.ModeClient {
		conns = limit.AgentConns
	}
	return o.requestLimits(httpd.Limits{
		MaxConns:           conns,
		MaxStreams:         limit.Streams,
		MaxClientMemory:    limit.Clients,
		MaxExecutingMemory: limit.Executing,
	})
}

// listenPeerAddrs returns the host:port of each of ListenPeerURLs.
func (o *Options) listenPeerAddrs() []string {
	var addrs []string
	for _, u := range o.ListenPeerURLs {
		addrs = append(addrs, HostPort(u))
	}
	return addrs
}

// gossipStarter returns the function that starts the gossip protocol, or nil if the node does not use it.
func gossipStarter(o *Options) func(node.GossipConfig) (node.Gossip, error) {
	if o.Mode == node.ModeStatic && o.Encrypt == nil {
		return nil
	}
	options := gossip.Options{Listen: o.listenPeerAddrs(), Keys: o.Encrypt, RequireTLS: o.PeerTLSUse == peerTLSRequire}
	return func(c node.GossipConfig) (node.Gossip, error) { return gossip.Start(c, options) }
}

// scheduleConfig returns the configuration of the continuous backup.
func scheduleConfig(o *Options, secrets *keystore.Keystore, log *logs.Logger) schedule.Config {
	cfg := o.Schedule
	cfg.Log = log
	cfg.Open = func(ctx context.Context, writer string) (backup.Storage, error) {
		return bucket.OpenLocation(ctx, o.Schedule.Location, writer, secrets.Resolve)
	}
	if path := o.SnapshotKeyFile; path != "" {
		cfg.Keys = func() (replay.Keys, error) { return replay.ReadKeys(path) }
	}
	return cfg
}

// bootstrapConfig returns the configuration of the Redis Enterprise bootstrap API.
func bootstrapConfig(o *Options) bootstrap.Config {
	var listen []string
	for _, u := range slices.Concat(o.ListenClientURLs, o.ListenPeerURLs) {
		listen = append(listen, urlHost(u))
	}
	return bootstrap.Config{
		Host:           host.Host{Listen: listen},
		MaxClockOffset: o.MaxClockOffset,
		SocketDir:      o.SocketDir,
		LicenseKey:     o.LicenseKey,
		Now:            now,
		Settings: map[string]string{
			"heartbeat-interval": strconv.FormatInt(o.HeartbeatInterval.Milliseconds(), 10),
			"election-timeout":   strconv.FormatInt(o.ElectionTimeout.Milliseconds(), 10),
		},
	}
}
