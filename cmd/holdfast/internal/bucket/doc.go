// Package bucket stores backups in Amazon S3 and S3-compatible services.
//
// The AWS SDK finds the credentials, region and CA bundle in the environment and the profile files. This package adds what the
// AWS CLI does beyond that: it follows a bucket to its region, and reads addressing_style. See docs/guides/backup.md, and
// docs/internals/assumptions.md for the workarounds.
package bucket
