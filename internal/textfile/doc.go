// Package textfile reads the text files that people save: passwords, keys, certificates, exports and configuration.
//
// Editors and shells on Windows begin a file with a byte order mark, and some write UTF-16. Such a file reads as UTF-8
// without the mark. Any other file keeps its exact bytes, so a password in another encoding, or a CRL in DER, is
// unchanged. Every read has a limit, because a path may lead to the wrong file or to a device.
//
// The values of keys are not text, and do not pass through this package.
package textfile
