"""What each error reply of S3, Google Cloud Storage and Azure means, and so whether its request is repeated.

A reply is judged by its error code in the service's table. Without a known code its HTTP status decides, by the rule
that all three services document: 408, 429 and 5xx may pass, and everything else is final. So a table needs only the
codes that contradict their status, or that call for a next step of their own.

Source:   https://docs.aws.amazon.com/AmazonS3/latest/API/ErrorResponses.html
          https://cloud.google.com/storage/docs/xml-api/reference-status
          https://learn.microsoft.com/rest/api/storageservices/blob-service-error-codes
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, auto


class Cause(Enum):
    """Why a request has failed."""

    # Another attempt, perhaps by another host, may succeed.
    PASSING = auto()
    THROTTLED = auto()
    UNREACHABLE = auto()
    BROKEN = auto()
    SILENT = auto()
    GARBLED = auto()
    # Answers about one object.
    ABSENT = auto()
    CONDITION = auto()
    NOT_EMPTY = auto()
    # Final.
    ARCHIVED = auto()
    BAD_ATTRIBUTES = auto()
    BAD_KEY = auto()
    BAD_SIGNATURE = auto()
    CLOCK = auto()
    DENIED = auto()
    DISABLED = auto()
    ENCRYPTION_KEY = auto()
    EXPIRED = auto()
    FULL = auto()
    LOCKED = auto()
    NO_BUCKET = auto()
    NO_CREDENTIALS = auto()
    NOT_OFFERED = auto()
    NOT_TLS = auto()
    OTHER_REGION = auto()
    PROXY_REFUSES = auto()
    TOO_LARGE = auto()
    UNKNOWN = auto()
    UNKNOWN_CREDENTIALS = auto()
    UNTRUSTED = auto()


def _by_code(codes: Mapping[Cause, str]) -> dict[str, Cause]:
    return {code: cause for cause, names in codes.items() for code in names.split()}


# With the codes that Ceph and MinIO add.
S3 = _by_code(
    {
        # After NoSuchUpload a new upload may succeed, and after InvalidRange a read of the object's new version.
        Cause.PASSING: """
            BadDigest ConditionalRequestConflict IncompleteBody InternalError InvalidRange KMS.KMSInternalException
            NoSuchUpload OperationAborted RequestTimeout ServiceUnavailable IDPCommunicationError
            XAmzContentChecksumMismatch XAmzContentSHA256Mismatch PriorRequestNotComplete RequestTimeoutException""",
        Cause.THROTTLED: """
            BandwidthLimitExceeded KMS.ThrottlingException RequestLimitExceeded RequestThrottled
            RequestThrottledException SlowDown SlowDownRead SlowDownWrite ThrottledException Throttling
            ThrottlingException TooManyRequests TooManyRequestsException""",
        Cause.CLOCK: "RequestTimeTooSkewed",
        Cause.ABSENT: "NoSuchKey NotFound",
        Cause.CONDITION: "PreconditionFailed",
        Cause.ARCHIVED: "InvalidObjectState ObjectNotInActiveTierError",
        Cause.BAD_ATTRIBUTES: "InvalidTag MetadataTooLarge",
        Cause.BAD_KEY: "InvalidObjectName InvalidURI KeyTooLongError XMinioInvalidObjectName",
        Cause.BAD_SIGNATURE: "SignatureDoesNotMatch",
        Cause.DENIED: "AccessDenied",
        Cause.DISABLED: "AccountProblem AllAccessDisabled InvalidPayer NotSignedUp UserSuspended",
        Cause.ENCRYPTION_KEY: """
            KMS.AccessDeniedException KMS.DisabledException KMS.InvalidKeyUsageException KMS.KMSInvalidStateException
            KMS.NotFoundException""",
        Cause.EXPIRED: "ExpiredToken ExpiredTokenException InvalidToken RequestExpired TokenRefreshRequired",
        Cause.FULL: "QuotaExceeded XMinioAdminBucketQuotaExceeded XMinioStorageFull",
        Cause.NO_BUCKET: "InvalidBucketName NoSuchBucket",
        # Services differ in how they refuse a part of S3 that they lack.
        Cause.NOT_OFFERED: """
            InvalidArgument InvalidRequest MethodNotAllowed MissingArgument MissingContentMD5 MissingRequestBodyError
            NotImplemented""",
        Cause.OTHER_REGION: """
            AuthorizationHeaderMalformed IllegalLocationConstraintException PermanentRedirect TemporaryRedirect""",
        Cause.TOO_LARGE: "EntityTooLarge",
        Cause.UNKNOWN_CREDENTIALS: "InvalidAccessKeyId InvalidSecurity",
    }
)

# The XML interface extends that of S3. Its archive class is readable at once.
GOOGLE = S3 | _by_code(
    {
        Cause.PASSING: "CrcMismatch Redirect TemporaryRedirect",
        Cause.DISABLED: "UserProjectAccountProblem",
        Cause.ENCRYPTION_KEY: """
            CloudKmsBadKey CloudKmsDecryptionKeyNotFound CloudKmsDisabledKey CloudKmsEncryptionKeyNotFound
            CloudKmsKeyLocationNotAllowed ResourceIsEncryptedWithCustomerEncryptionKey""",
        Cause.LOCKED: "ObjectUnderActiveHold RetentionPolicyNotMet",
        Cause.UNKNOWN_CREDENTIALS: "AuthenticationRequired",
    }
)

AZURE = _by_code(
    {
        # InvalidBlockList: another writer's commit has discarded the blocks of this upload.
        Cause.PASSING: """
            Crc64Mismatch InternalError InvalidBlockList InvalidRange Md5Mismatch OperationTimedOut
            PendingCopyOperation""",
        Cause.THROTTLED: "ServerBusy",
        Cause.ABSENT: "BlobNotFound PathNotFound",
        Cause.CONDITION: "BlobAlreadyExists ConditionNotMet SourceConditionNotMet TargetConditionNotMet",
        Cause.NOT_EMPTY: "DirectoryIsNotEmpty DirectoryNotEmpty",
        Cause.ARCHIVED: "BlobArchived BlobBeingRehydrated",
        Cause.BAD_ATTRIBUTES: "InvalidMetadata InvalidTag MetadataTooLarge TagsTooLarge",
        Cause.BAD_KEY: "InvalidUri",
        Cause.DENIED: "AuthorizationFailure AuthorizationPermissionMismatch",
        Cause.DISABLED: "AccountIsDisabled ContainerDisabled",
        Cause.ENCRYPTION_KEY: "BlobUsesCustomerSpecifiedEncryption KeyVaultEncryptionKeyNotFound",
        Cause.LOCKED: "BlobImmutableDueToLegalHold BlobImmutableDueToPolicy LeaseIdMissing SnapshotsPresent",
        Cause.NO_BUCKET: "ContainerBeingDeleted ContainerNotFound",
        Cause.NOT_OFFERED: "BlobOperationNotSupported FeatureNotYetSupportedForHierarchicalNamespaceAccounts",
        Cause.TOO_LARGE: "BlockCountExceedsLimit BlockListTooLong RequestBodyTooLarge",
        Cause.UNKNOWN_CREDENTIALS: "AuthenticationFailed InvalidAuthenticationInfo NoAuthenticationInformation",
    }
)

_TABLES = {"Google Cloud Storage": GOOGLE, "Azure": AZURE}
_BY_STATUS = {401: Cause.DENIED, 403: Cause.DENIED, 405: Cause.NOT_OFFERED, 408: Cause.PASSING, 413: Cause.TOO_LARGE}
_BY_STATUS |= {407: Cause.PROXY_REFUSES, 429: Cause.THROTTLED, 501: Cause.NOT_OFFERED, 507: Cause.FULL}
# The reply to a HEAD has no body, and so no code. With an unknown code these prove nothing about the object.
_WITHOUT_CODE = {301: Cause.OTHER_REGION, 307: Cause.OTHER_REGION, 404: Cause.ABSENT, 409: Cause.PASSING}
_WITHOUT_CODE |= {412: Cause.CONDITION, 416: Cause.PASSING}


def cause_of(service: str, code: str, status: int) -> Cause:
    """Return the meaning of a reply; `code` is empty and `status` is 0 if it has none."""
    known = _TABLES.get(service, S3).get(code) if code else _WITHOUT_CODE.get(status)
    return known or _BY_STATUS.get(status, Cause.PASSING if status >= 500 else Cause.UNKNOWN)
