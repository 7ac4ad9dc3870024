// Package discovery implements etcd's discovery protocol, which lets the members of a new cluster find each other.
//
// Each member is configured with the URL of a token on a shared service, such as discovery.etcd.io or any
// server with the etcd v2 API. The key _config/size under the token holds the number of members. Each member
// registers by creating a key with its ID as the name and NAME=URL as the value. The first members to
// register, ordered by creation index, form the cluster.
package discovery
