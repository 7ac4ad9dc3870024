apiVersion: v2
name: holdfast
description: A Holdfast cluster with authentication, TLS and an encrypted continuous backup
keywords: [etcd, key-value, raft]
# Both versions equal the version of the program.
version: 0.1.0
appVersion: 0.1.0
