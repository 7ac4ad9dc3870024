// Package yamlfile parses the YAML files that people write: the configuration and the users file.
package yamlfile
