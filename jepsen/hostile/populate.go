//go:build linux

package hostile

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// The users. Each has a role of the same name, and may read and write the keys below its name.
const (
	attackerUser  = "low"
	bystanderUser = "app"
	password      = "password"
)

// The leases.
const (
	largeLease     = 1 // has keys with long names
	leaderLease    = 2 // holds the election
	waitingLease   = 3 // waits for the election
	revokedLease   = 4 // is granted and revoked by the attacker
	bystanderLease = 5
)

// The data. It takes about a tenth of the default quota of a member with 512 MiB of memory.
const (
	smallKeys      = 8000
	largeKeys      = 8 // of each kind: with a large value, and with a long name
	largeV2Keys    = 2
	largeValueSize = 1_000_000
	listedKeys     = 100 // for the bystander

	election  = "low/election"
	leaderKey = election + "/2" // ends with leaderLease
	// leaderRevision is the revision of the first write to a new store.
	leaderRevision = 2
)

func largeValueKey(i int) []byte { return fmt.Append(nil, "low/large/", i) }

// connectGRPC returns an ordinary gRPC client that connects from a local address, or from any address if local is nil.
func connectGRPC(local net.IP, address string) (*grpc.ClientConn, error) {
	return grpc.NewClient("passthrough:///"+address,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			return dialer(local).DialContext(ctx, "tcp", address)
		}))
}

// populate writes the data and creates the users on a new member, and enables authentication. It returns a token for
// each user. v2 reports whether the member has the v2 API. storeBytes is as in [TableConfig].
func populate(ctx context.Context, address string, v2 bool, storeBytes int64) (tokens map[string]string, err error) {
	channel, err := connectGRPC(nil, address)
	if err != nil {
		return nil, err
	}
	defer channel.Close()
	if err := writeV3Data(ctx, channel); err != nil {
		return nil, fmt.Errorf("write v3 data: %w", err)
	}
	if err := fill(ctx, channel, storeBytes); err != nil {
		return nil, fmt.Errorf("fill the store: %w", err)
	}
	auth := pb.NewAuthClient(channel)
	for _, name := range []string{"root", attackerUser, bystanderUser} {
		if err := addUser(ctx, auth, name); err != nil {
			return nil, fmt.Errorf("add user %s: %w", name, err)
		}
	}
	if v2 {
		if err := writeV2Data(ctx, address); err != nil {
			return nil, fmt.Errorf("write v2 data: %w", err)
		}
	}
	if _, err := auth.AuthEnable(ctx, &pb.AuthEnableRequest{}); err != nil {
		return nil, fmt.Errorf("enable authentication: %w", err)
	}
	tokens = map[string]string{}
	for _, name := range []string{attackerUser, bystanderUser} {
		response, err := auth.Authenticate(ctx, &pb.AuthenticateRequest{Name: name, Password: password})
		if err != nil {
			return nil, fmt.Errorf("log in as %s: %w", name, err)
		}
		tokens[name] = response.Token
	}
	return tokens, nil
}

func writeV3Data(ctx context.Context, channel *grpc.ClientConn) error {
	for _, id := range []int64{largeLease, leaderLease, waitingLease, bystanderLease} {
		if _, err := pb.NewLeaseClient(channel).LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: id, TTL: 86_400}); err != nil {
			return err
		}
	}
	kv := pb.NewKVClient(channel)
	large := filler(largeValueSize)
	puts := []*pb.PutRequest{{Key: []byte(leaderKey), Value: large, Lease: leaderLease}}
	for i := range largeKeys {
		puts = append(puts,
			&pb.PutRequest{Key: largeValueKey(i), Value: large},
			&pb.PutRequest{Key: fmt.Appendf(nil, "low/leased/%d%s", i, large), Lease: largeLease})
	}
	for _, request := range puts {
		if _, err := kv.Put(ctx, request); err != nil {
			return err
		}
	}

	var small []*pb.RequestOp
	for i := range smallKeys {
		small = append(small, putOp(fmt.Sprint("low/small/", i), nil))
	}
	for i := range listedKeys {
		small = append(small, putOp(fmt.Sprint("app/listed/", i), large[:1000]))
	}
	for ops := range slices.Chunk(small, maxTxnOps) {
		if _, err := kv.Txn(ctx, &pb.TxnRequest{Success: ops}); err != nil {
			return err
		}
	}
	return nil
}

// fill adds values that do not compress until the store has the given size. It then overwrites an eighth of them, so that the
// history has used up its reserve.
func fill(ctx context.Context, channel *grpc.ClientConn, storeBytes int64) error {
	const valueSize, overhead = 5000, 180
	status, err := pb.NewMaintenanceClient(channel).Status(ctx, &pb.StatusRequest{})
	if err != nil {
		return err
	}
	count := int(max(storeBytes-status.DbSize, 0) / (valueSize + overhead))
	random := rand.NewChaCha8([32]byte{})
	for first, total := 0, count+count/8; first < total; first += maxTxnOps {
		var ops []*pb.RequestOp
		for i := first; i < min(first+maxTxnOps, first+count, total); i++ {
			value := make([]byte, valueSize)
			_, _ = random.Read(value) // never fails
			ops = append(ops, putOp(fmt.Sprint("low/objects/", i%count), value))
		}
		if _, err := pb.NewKVClient(channel).Txn(ctx, &pb.TxnRequest{Success: ops}); err != nil {
			return err
		}
	}
	return nil
}

func putOp(key string, value []byte) *pb.RequestOp {
	return &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: &pb.PutRequest{Key: []byte(key), Value: value}}}
}

func addUser(ctx context.Context, auth pb.AuthClient, name string) error {
	if _, err := auth.UserAdd(ctx, &pb.AuthUserAddRequest{Name: name, Password: password}); err != nil {
		return err
	}
	if name != "root" { // the role root is built in
		if _, err := auth.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: name}); err != nil {
			return err
		}
		prefix := &authpb.Permission{
			PermType: authpb.Permission_READWRITE,
			Key:      []byte(name + "/"),
			RangeEnd: []byte(name + "0"),
		}
		if _, err := auth.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: name, Perm: prefix}); err != nil {
			return err
		}
	}
	_, err := auth.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: name})
	return err
}

// writeV2Data writes the attacker's v2 keys, and grants its role access to them.
func writeV2Data(ctx context.Context, address string) error {
	for i := range largeV2Keys {
		url := fmt.Sprintf("http://%s/v2/keys/low/large/%d?noValueOnSuccess=true", address, i)
		if err := putForm(ctx, url, append([]byte("value="), filler(largeValueSize)...)); err != nil {
			return err
		}
	}
	const grant = `{"role":"low","grant":{"kv":{"read":["/low/*"],"write":["/low/*"]}}}`
	return putForm(ctx, "http://"+address+"/v2/auth/roles/low", []byte(grant))
}

func putForm(ctx context.Context, url string, form []byte) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPut, url, bytes.NewReader(form))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK && response.StatusCode != http.StatusCreated {
		return errors.Join(fmt.Errorf("PUT %s: %s: %s", url, response.Status, body), err)
	}
	return err
}

// basicAuthorization returns the Authorization header for "name:password".
func basicAuthorization(credentials string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(credentials))
}
