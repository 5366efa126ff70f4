package objstore

import (
	"context"
	"errors"
	"fmt"
	"path"
)

const probeText = "queend writes this object to test the bucket, and then deletes it.\n"

// Probe checks that a store does all that a backup relies on (OS6). It creates and deletes a key, which nobody else
// may use meanwhile. Its error names the step that failed and the permission that the step needs.
func Probe(ctx context.Context, s Store, key string) error {
	// The object may be there from a first attempt whose response was lost, or from an interrupted probe.
	err := s.Create(ctx, key, []byte(probeText))
	switch {
	case err == nil, errors.Is(err, ErrExists):
		err = probeObject(ctx, s, key)
	case errors.Is(err, ErrUnsupported) && s.Put(ctx, key, []byte(probeText)) == nil:
		err = errUnconditional("refuses", err)
	default:
		return fmt.Errorf("creating an object (s3:PutObject): %w", orMissingBucket(ctx, s, key, err))
	}
	if deleteErr := s.Delete(ctx, key); err != nil {
		return err
	} else if deleteErr != nil {
		return fmt.Errorf("deleting an object (s3:DeleteObject): %w", deleteErr)
	}
	// S3 says that a key is missing only to those who may list it, which a policy can limit to listings.
	if _, err := s.GetRange(ctx, key, 0, 1); err != nil && !errors.Is(err, ErrNotFound) {
		return fmt.Errorf("looking for a missing object (s3:ListBucket without a condition on the prefix): %w", err)
	}
	return nil
}

func errUnconditional(verb string, cause error) error {
	return fmt.Errorf("the server %s conditional writes (If-None-Match), without which two brokers could overwrite "+
		"each other's backups; upgrade it, or use another: %w", verb, cause)
}

// orMissingBucket returns the error of a write, or the better one of a listing. Some servers deny a write to a bucket
// that is missing, because they would create it.
func orMissingBucket(ctx context.Context, s Store, key string, err error) error {
	if errors.Is(err, ErrDenied) {
		if listErr := s.List(ctx, key+"/", "", func(Entry) error { return nil }); listErr != nil && !errors.Is(listErr, ErrDenied) {
			return listErr
		}
	}
	return err
}

func probeObject(ctx context.Context, s Store, key string) error {
	if err := s.Create(ctx, key, []byte(probeText)); err == nil {
		return errUnconditional("ignores", errors.New("an object was created twice"))
	} else if errors.Is(err, ErrUnsupported) {
		return errUnconditional("refuses", err)
	} else if !errors.Is(err, ErrExists) {
		return fmt.Errorf("creating an object that exists (s3:PutObject): %w", err)
	}

	const offset, length = 7, 6
	data, err := s.GetRange(ctx, key, offset, length)
	if err == nil && string(data) != probeText[offset:offset+length] {
		err = errors.New("other bytes came back than were written")
	}
	if err != nil {
		return fmt.Errorf("reading a part of an object (s3:GetObject): %w", err)
	}

	found := errors.New("found")
	folder, name := path.Split(key)
	err = s.List(ctx, folder, "", func(e Entry) error {
		if e.Name == name {
			return found
		}
		return nil
	})
	if errors.Is(err, found) {
		return nil
	} else if err == nil {
		err = errors.New("an object that was just written is not listed")
	}
	return fmt.Errorf("listing objects (s3:ListBucket): %w", err)
}
