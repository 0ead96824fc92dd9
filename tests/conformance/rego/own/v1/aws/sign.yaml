# Signing of AWS requests (Signature Version 4).
cases:
  - note: aws/headers are signed except those that proxies may change
    query: data.t.p = x
    modules:
      - |
        package t

        request := {
        	"method": "get",
        	"url": "https://shop.s3.amazonaws.com/a%20b?list-type=2",
        	"headers": {"Accept": "x", "User-Agent": "y"},
        }

        p := providers.aws.sign_req(request, data.config, 1700000000000000000).headers
    data:
      config: {aws_service: s3, aws_access_key: AKID, aws_secret_access_key: secret, aws_region: eu-central-1}
    want_result:
      - x:
          Accept: "x"
          Authorization: "AWS4-HMAC-SHA256 Credential=AKID/20231114/eu-central-1/s3/aws4_request,SignedHea\
            ders=accept;host;x-amz-content-sha256;x-amz-date,Signature=e2c2363b5296ede50e4e5ee9f1ddf6a460df8ab7b2d7c14e9f111eb177db2463"
          User-Agent: "y"
          host: "shop.s3.amazonaws.com"
          "x-amz-content-sha256": "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
          x-amz-date: "20231114T221320Z"

  - note: aws/a body is signed as it is sent
    query: data.t.p = x
    modules:
      - |
        package t

        request := {
        	"method": "post",
        	"url": "https://sqs.eu-central-1.amazonaws.com/",
        	"body": {"Action": "<ListQueues>"},
        }

        p := providers.aws.sign_req(request, data.config, 1700000000000000000).headers
    data:
      config: {aws_service: sqs, aws_access_key: AKID, aws_secret_access_key: secret, aws_region: eu-central-1}
    want_result:
      - x:
          Authorization: "AWS4-HMAC-SHA256 Credential=AKID/20231114/eu-central-1/sqs/aws4_request,SignedHe\
            aders=host;x-amz-date,Signature=cadd42d5ce5287a1a4b964ccf44d3413e3121ab4c3bf8e8016546e9f80bd32fb"
          host: "sqs.eu-central-1.amazonaws.com"
          x-amz-date: "20231114T221320Z"

  - note: aws/a missing field is an error
    query: data.t.p = x
    modules:
      - |
        package t

        p := providers.aws.sign_req({"method": "get", "url": "x"}, {"aws_service": "s3", "aws_region": "eu"}, 0)
    strict_error: true
    want_error_code: eval_type_error
    want_error: 'operand 2 missing required AWS config parameters(s): {"aws_access_key", "aws_secret_access_key"}'
