// Package bucket keeps backups in the buckets of S3 and of other services with its API.
//
// It reads its credentials, region, endpoint, CA bundle and addressing style from the same environment variables and
// profile files as the AWS tools. docs/backup.md lists them.
package bucket
