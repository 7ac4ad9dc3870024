// Package bucket stores backups in Amazon S3 and S3-compatible services.
//
// It reads its credentials, region, endpoint, CA bundle and addressing style from the same environment variables and
// profile files as the AWS tools. See docs/guides/backup.md.
package bucket
