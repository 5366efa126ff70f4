// Command caroots prints the certificate authorities for the container image as PEM. They come from a pinned module,
// because those of the build machine differ between builds and may include private ones.
package main

import (
	"encoding/pem"
	"log"
	"os"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

const heading = `# The root certificates of Mozilla's NSS, https://wiki.mozilla.org/CA/Included_Certificates,
# under the Mozilla Public License 2.0, which is at https://mozilla.org/MPL/2.0/.
`

func main() {
	text := []byte(heading)
	for root := range bundle.Roots() {
		if root.Constraint == nil { // PEM cannot say that a root is trusted only for its older certificates
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	if _, err := os.Stdout.Write(text); err != nil {
		log.Fatal(err)
	}
}
