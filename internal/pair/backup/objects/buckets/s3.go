package buckets

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"

	"twok/internal/pair/backup/objects"
)

// abortLimit ends the removal of the parts of a failed upload.
const abortLimit = 10 * time.Second

var errNotS3 = errors.New("the answer is not that of S3; check the endpoint, and any proxy")

// S3 keeps objects in a bucket of S3.
func S3(o s3.Options, bucket, prefix string) objects.Store {
	o.ContinueHeaderThresholdBytes = 0 // the default: a refusal comes before a large body
	return objects.Guard("s3://"+bucket+"/"+prefix, amazon{s3.New(o), &bucket, prefix + suffix})
}

type amazon struct {
	client *s3.Client
	bucket *string
	prefix string
}

// streamed leaves the body out of the signature, for which it would have to be read twice.
var streamed = s3.WithAPIOptions(v4.SwapComputePayloadSHA256ForUnsignedPayloadMiddleware)

func (a amazon) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	key := new(a.prefix + name)
	if size > partSize {
		return explainS3(a.putParts(ctx, key, r, size))
	}
	out, err := a.client.PutObject(ctx,
		&s3.PutObjectInput{Bucket: a.bucket, Key: key, Body: r, ContentLength: &size}, streamed)
	if err == nil && out.ETag == nil {
		return errNotS3
	}
	return explainS3(err)
}

func (a amazon) putParts(ctx context.Context, key *string, r io.Reader, size int64) error {
	upload, err := a.client.CreateMultipartUpload(ctx,
		&s3.CreateMultipartUploadInput{Bucket: a.bucket, Key: key})
	if err != nil {
		return err
	}
	var done types.CompletedMultipartUpload
	err = inParts(ctx, r, size, func(part io.Reader, size int64) error {
		number := new(int32(len(done.Parts) + 1))
		out, err := a.client.UploadPart(ctx, &s3.UploadPartInput{Bucket: a.bucket, Key: key,
			UploadId: upload.UploadId, PartNumber: number, Body: part, ContentLength: &size}, streamed)
		if err == nil {
			done.Parts = append(done.Parts, types.CompletedPart{PartNumber: number, ETag: out.ETag})
		}
		return err
	})
	if err == nil {
		_, err = a.client.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{
			Bucket: a.bucket, Key: key, UploadId: upload.UploadId, MultipartUpload: &done})
	}
	if err == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortLimit)
	defer cancel()
	if _, left := a.client.AbortMultipartUpload(ctx, &s3.AbortMultipartUploadInput{
		Bucket: a.bucket, Key: key, UploadId: upload.UploadId}); left != nil {
		return fmt.Errorf("%w; its parts remain: %v", err, left)
	}
	return err
}

func (a amazon) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	out, err := a.client.GetObject(ctx,
		&s3.GetObjectInput{Bucket: a.bucket, Key: new(a.prefix + name)})
	if err != nil {
		return nil, explainS3(err)
	}
	return out.Body, nil
}

func (a amazon) List(ctx context.Context, folder string) (all []objects.Object, _ error) {
	pages := s3.NewListObjectsV2Paginator(a.client,
		&s3.ListObjectsV2Input{Bucket: a.bucket, Prefix: new(a.prefix + folder + "/")})
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, explainS3(err)
		}
		if page.IsTruncated == nil || *page.IsTruncated && !pages.HasMorePages() {
			return nil, errNotS3
		}
		objects.Progress(ctx)
		for _, o := range page.Contents {
			all = append(all, objects.Object{
				Name: strings.TrimPrefix(aws.ToString(o.Key), a.prefix), Size: aws.ToInt64(o.Size)})
		}
	}
	return all, nil
}

func (a amazon) Delete(ctx context.Context, name string) error {
	_, err := a.client.DeleteObject(ctx,
		&s3.DeleteObjectInput{Bucket: a.bucket, Key: new(a.prefix + name)})
	if err := explainS3(err); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func explainS3(err error) error {
	api, ok := errors.AsType[smithy.APIError](err)
	if !ok {
		return objects.NotAbsent(err)
	}
	switch api.ErrorCode() {
	case "NoSuchKey":
		return fs.ErrNotExist
	case "NoSuchBucket":
		return fmt.Errorf("%w; create the bucket, or check its name", err)
	case "AccessDenied":
		return fmt.Errorf("%w; backups need s3:ListBucket, and s3:GetObject, s3:PutObject, "+
			"s3:DeleteObject and s3:AbortMultipartUpload on PREFIX%s*", err, suffix)
	case "QuotaExceeded", "InsufficientStorage", "InsufficientCapacity", "XMinioStorageFull",
		"XMinioAdminBucketQuotaExceeded":
		return fmt.Errorf("%w: %w; raise the bucket's quota, or free some space", objects.ErrFull, err)
	}
	return err
}
