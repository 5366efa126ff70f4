package s3

import (
	"cmp"
	"crypto/tls"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"unicode"

	"github.com/minio/minio-go/v7"

	"queend/internal/disk/objstore"
)

// errNotS3 means that a response reports success, but lacks what every S3 server sends.
var errNotS3 = errors.New("not a response of S3")

const renewToken = "the session token has expired or is not valid: renew AWS_SESSION_TOKEN or the credentials file"

// causes explains the error codes of S3.
var causes = map[string]string{
	"InvalidAccessKeyId":         "the server does not know the access key: check AWS_ACCESS_KEY_ID or the credentials file",
	"SignatureDoesNotMatch":      "the secret key is wrong: check AWS_SECRET_ACCESS_KEY or the credentials file",
	"ExpiredToken":               renewToken,
	"InvalidToken":               renewToken,
	"TokenRefreshRequired":       renewToken,
	"NoSuchBucket":               "the bucket does not exist: create it, or correct QUEEN_OBJECT_URL",
	"RequestTimeTooSkewed":       "the clocks of this machine and of the server differ too much: set the clock",
	"ConditionalRequestConflict": "another request is writing the same key",
	"SlowDown":                   "the server is throttling requests",
	"BadDigest":                  "the upload was damaged on its way",
}

// isTemporary reports whether a request may succeed if it is repeated at once. An endpoint that cannot be reached or
// stays silent is reported instead.
func isTemporary(err error) bool {
	if response, ok := errors.AsType[minio.ErrorResponse](err); ok {
		switch response.StatusCode {
		case http.StatusConflict, http.StatusTooManyRequests, http.StatusInternalServerError, http.StatusBadGateway,
			http.StatusServiceUnavailable, http.StatusGatewayTimeout:
			return true
		case http.StatusOK: // a copy that has failed after it began
			return lacksResult(response) ||
				response.Code == "InternalError" || response.Code == "ServiceUnavailable" || response.Code == "SlowDown"
		}
		return response.Code == "RequestTimeout" || response.Code == "BadDigest"
	}
	return brokeOff(err)
}

// lacksResult reports whether S3 has accepted a copy, and then ended its response without a document.
func lacksResult(response minio.ErrorResponse) bool {
	return response.StatusCode == http.StatusOK && response.XMLName.Local == "" && response.RequestID != ""
}

// brokeOff reports whether a connection has ended early, as an idle one may do just when it is used again.
func brokeOff(err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return !op.Timeout() && (op.Op == "read" || op.Op == "write" || op.Op == "readfrom")
	}
	// The library and net/http have only texts for the last two.
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		strings.Contains(err.Error(), "Connection closed by foreign host") ||
		strings.Contains(err.Error(), "server closed idle connection")
}

// explain turns the error of a request into one line that names the cause and the setting to correct. The result wraps
// nothing but the errors of objstore.
func (s *store) explain(err error, keys Keys) error {
	response, answered := errors.AsType[minio.ErrorResponse](err)
	// The library makes up a code, such as NoSuchKey, for any server's response without an error document.
	fromS3 := response.XMLName.Local == "Error" && response.Code != ""
	detail := err
	if wrapper, ok := errors.AsType[*url.Error](err); ok {
		detail = wrapper.Err
	}
	endpoint := s.Endpoint.String() + " (QUEEN_OBJECT_ENDPOINT)"
	var kind error
	var text string
	switch {
	case errors.Is(err, objstore.ErrExists):
		return err
	case fromS3 && response.Code == "NoSuchKey":
		return objstore.ErrNotFound
	case answered && s.inWrongRegion(response):
		text = fmt.Sprintf("the bucket is in %s, not in %s: correct AWS_REGION and QUEEN_OBJECT_ENDPOINT",
			cmp.Or(response.Region, "another region"), s.Region)
	case fromS3 && response.Code == "AccessDenied":
		kind, text = objstore.ErrDenied, fmt.Sprintf("check the policy of the access key and of the bucket (AccessDenied: %s)", response.Message)
	case fromS3 && strings.HasPrefix(response.Code, "KMS.") && response.Code != "KMS.ThrottlingException":
		kind, text = objstore.ErrDenied, fmt.Sprintf("check the KMS key (%s: %s)", response.Code, response.Message)
	case fromS3 && response.Code == "InvalidObjectState":
		kind, text = objstore.ErrArchived, "restore it, and remove the rule that archives objects (InvalidObjectState)"
	case fromS3 && isUnsupported(response.Code):
		kind, text = objstore.ErrUnsupported, fmt.Sprintf("%s: %s", response.Code, response.Message)
	case fromS3:
		text = fmt.Sprintf("%s (%s: %s)", cmp.Or(causes[response.Code], "the server has refused the request"),
			response.Code, response.Message)
	case lacksResult(response):
		text = "the server has ended the copy without a result"
	case answered && isTemporary(err):
		text = fmt.Sprintf("%s is unavailable: it answers with status %d", endpoint, response.StatusCode)
	case answered && response.StatusCode != 0:
		text = fmt.Sprintf("%s does not answer like an S3 server (status %d): check its scheme, host and port",
			endpoint, response.StatusCode)
	case answered, errors.Is(err, errNotS3), errors.As(err, new(*xml.SyntaxError)), strings.Contains(err.Error(), "malformed HTTP"):
		text = endpoint + " does not answer like an S3 server: check its scheme, host and port"
	case errors.As(err, new(tls.RecordHeaderError)), errors.Is(err, http.ErrSchemeMismatch):
		text = endpoint + " does not speak TLS: check its scheme and port"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		text = fmt.Sprintf("the TLS certificate of %s is not accepted; SSL_CERT_FILE can name a private authority: %v",
			endpoint, detail)
	case brokeOff(err):
		text = "the connection to " + endpoint + " broke off"
	case detail != err:
		text = fmt.Sprintf("%s cannot be reached: %v", endpoint, detail)
	default:
		text = fmt.Sprintf("%s: %v", endpoint, err)
	}
	if err = errors.New(plain(text, keys)); kind != nil {
		return fmt.Errorf("%w: %w", kind, err)
	}
	return err
}

// isUnsupported reports whether an error code is one that servers give for a header that they do not support.
func isUnsupported(code string) bool {
	return code == "NotImplemented" || code == "InvalidArgument" || code == "InvalidRequest"
}

func (s *store) inWrongRegion(response minio.ErrorResponse) bool {
	switch response.Code {
	case "PermanentRedirect", "TemporaryRedirect", "IllegalLocationConstraintException", "InvalidRegion":
		return true
	case "AuthorizationHeaderMalformed":
		return response.Region != "" && response.Region != s.Region
	}
	return false
}

// plain makes a short line without secrets of a text that a server has supplied parts of.
func plain(text string, keys Keys) string {
	for _, secret := range []string{keys.Token, keys.Secret, keys.ID} {
		// Test servers have keys such as "key", which would mask ordinary words.
		if len(secret) >= 8 {
			text = strings.ReplaceAll(text, secret, "********")
		}
	}
	words := strings.FieldsFunc(strings.ToValidUTF8(text, "?"), func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
	return fmt.Sprintf("%.600s", strings.Join(words, " "))
}
