//! The two exchanges with a KDC, over TCP. Numbers and field names are those of RFC 4120.

use std::io;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use krb5_gss::kerberos::asn1::{self, Authenticator, EncryptedData, KdcRep, KdcReqBody, PaData};
use krb5_gss::kerberos::messages::{
    KEY_USAGE_AS_REP_ENC_PART, KEY_USAGE_PA_ENC_TIMESTAMP, KEY_USAGE_TGS_REP_ENC_PART,
    KEY_USAGE_TGS_REQ_PA_TGS_REQ, MSG_AS_REQ, MSG_TGS_REQ, PADATA_ENC_TIMESTAMP, PADATA_TGS_REQ,
    PVNO, TAG_AS_REP, TAG_AS_REQ, TAG_TGS_REP, TAG_TGS_REQ,
};
use krb5_gss::kerberos::{crypto, util};
use krb5_gss::{Etype, KerberosError};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::{KerberosLogin, Key, LoginError, principal_name};
use crate::zookeeper::route::{Route, RouteError};

const KDC_TIMEOUT: Duration = Duration::from_secs(3);
const MAX_REPLY_BYTES: usize = 1024 * 1024;
/// How long a KDC may take before the next one is asked too. A login must fit into the client's
/// timeout for connections.
const FAILOVER_DELAY: Duration = Duration::from_millis(250);
/// The ciphers that the console accepts for the session key that it shares with ZooKeeper. Java 8
/// supports only the first two.
const SESSION_CIPHERS: [Etype; 4] = [
    Etype::Aes256CtsHmacSha196,
    Etype::Aes128CtsHmacSha196,
    Etype::Aes256CtsHmacSha384192,
    Etype::Aes128CtsHmacSha256128,
];

const PREAUTH_REQUIRED: i32 = 25;
const KEY_USAGE_TGS_REQ_CHECKSUM: u32 = 6;
/// Selects the derived key for checksums (RFC 3961, 5.3).
const CHECKSUM_KEY: u8 = 0x99;
const TAG_OCTET_STRING: u8 = 0x04;
const TAG_GENERALIZED_TIME: u8 = 0x18;

pub(super) struct Ticket {
    pub(super) encoded: Vec<u8>,
    pub(super) session_key: Key,
}

impl KerberosLogin {
    /// Requests a ticket-granting ticket from the KDC (the AS exchange).
    pub(super) async fn request_granting_ticket(
        &self,
        keys: &[Key],
        route: &Route,
    ) -> Result<Ticket, LoginError> {
        let service = format!("krbtgt/{}", self.realm);
        let body = self.request_body(&service, keys.iter().map(|key| key.cipher))?;
        let encoded_body = asn1::encode_kdc_req_body(&body);
        let request = |proof: Option<&[u8]>| {
            asn1::encode_kdc_req(PVNO, MSG_AS_REQ, TAG_AS_REQ, proof, &encoded_body)
        };

        let find_key = |cipher: i32| keys.iter().find(|key| key.cipher as i32 == cipher);

        // The first request has no proof of identity. If the KDC demands one, the request is
        // repeated with the current time, encrypted with a key that the KDC supports.
        let mut reply = self.send(&request(None), route).await?;
        if let Ok(error) = asn1::decode_krb_error(&reply)
            && error.error_code == PREAUTH_REQUIRED
        {
            let key = error
                .etype_info
                .iter()
                .find_map(|(cipher, _)| find_key(*cipher))
                .or(keys.first());
            let proof = encrypted_timestamp(key.ok_or(LoginError::NoCommonCipher)?)?;
            reply = self.send(&request(Some(&proof)), route).await?;
        }

        let reply = self.decode_reply(&reply, TAG_AS_REP, &service)?;
        let key = find_key(reply.enc_part.etype).ok_or(LoginError::NoCommonCipher)?;

        // If the KDC required no pre-authentication, this is the first use of the key, so a failure
        // here means that the key is wrong.
        let secret = crypto::decrypt(
            key.cipher,
            &key.bytes,
            KEY_USAGE_AS_REP_ENC_PART,
            &reply.enc_part.cipher,
        )
        .map_err(|_| LoginError::WrongKey(self.with_realm(&self.name)))?;
        to_ticket(&body, reply, &secret)
    }

    /// Requests a ticket for a service from the KDC (the TGS exchange).
    pub(super) async fn request_service_ticket(
        &self,
        granting: &Ticket,
        service: &str,
        route: &Route,
    ) -> Result<Ticket, LoginError> {
        let key = &granting.session_key;
        let body = KdcReqBody {
            cname: None,
            ..self.request_body(service, SESSION_CIPHERS.into_iter())?
        };
        let encoded_body = asn1::encode_kdc_req_body(&body);

        let (ctime, cusec) = util::utc_now_with_micros();
        let authenticator = asn1::encode_authenticator(&Authenticator {
            authenticator_vno: PVNO,
            crealm: self.realm.clone(),
            cname: principal_name(&self.name),
            cksum: Some(checksum(key, &encoded_body)),
            cusec,
            ctime,
            subkey: None,
            seq_number: None,
        });
        let authenticator = encrypt(key, KEY_USAGE_TGS_REQ_PA_TGS_REQ, &authenticator)?;
        let proof = pa_data(
            PADATA_TGS_REQ,
            asn1::encode_ap_req(&granting.encoded, &authenticator),
        );

        let request =
            asn1::encode_kdc_req(PVNO, MSG_TGS_REQ, TAG_TGS_REQ, Some(&proof), &encoded_body);
        let reply = self.decode_reply(&self.send(&request, route).await?, TAG_TGS_REP, service)?;
        let secret = crypto::decrypt(
            key.cipher,
            &key.bytes,
            KEY_USAGE_TGS_REP_ENC_PART,
            &reply.enc_part.cipher,
        )?;
        to_ticket(&body, reply, &secret)
    }

    fn request_body(
        &self,
        service: &str,
        ciphers: impl Iterator<Item = Etype>,
    ) -> Result<KdcReqBody, LoginError> {
        let random = getrandom::u32().map_err(|error| KerberosError::Crypto(error.to_string()))?;
        Ok(KdcReqBody {
            kdc_options: [0; 4],
            cname: Some(principal_name(&self.name)),
            realm: self.realm.clone(),
            sname: Some(principal_name(service)),
            from: None,
            till: util::utc_add_days(1),
            rtime: None,
            // Keep the nonce positive, because KDCs disagree on whether it is signed.
            nonce: (random >> 1).cast_signed(),
            etype: ciphers.map(|cipher| cipher as i32).collect(),
            addresses: None,
        })
    }

    /// Sends a request to the KDCs, and returns the first reply from any of them.
    async fn send(&self, request: &[u8], route: &Route) -> Result<Vec<u8>, LoginError> {
        let attempts = self.kdcs.iter().zip(0..).map(|(kdc, position)| async move {
            sleep(FAILOVER_DELAY * position).await;

            let attempt = async {
                let stream = route
                    .connect(kdc, |_| {})
                    .await
                    .map_err(|error| match error {
                        // The usual message for this error mentions ZooKeeper, which would be wrong
                        // for a KDC.
                        RouteError::Refused => "the connection was refused".to_owned(),
                        error => error.to_string(),
                    })?;
                let reply = exchange(stream, request).await;
                reply.map_err(|error| error.to_string())
            };
            match timeout(KDC_TIMEOUT, attempt).await {
                Ok(reply) => reply.map_err(|cause| format!("{kdc}: {cause}")),
                Err(_) => Err(format!("{kdc}: timed out")),
            }
        });

        let mut attempts: FuturesUnordered<_> = attempts.collect();
        let mut failures = Vec::new();
        while let Some(attempt) = attempts.next().await {
            match attempt {
                Ok(reply) => return Ok(reply),
                Err(failure) => failures.push(failure),
            }
        }

        Err(LoginError::NoKdc(failures.join(", ")))
    }

    fn decode_reply(&self, reply: &[u8], tag: u8, service: &str) -> Result<KdcRep, LoginError> {
        let Ok(error) = asn1::decode_krb_error(reply) else {
            return Ok(asn1::decode_kdc_rep(reply, tag)?);
        };

        let principal = self.with_realm(&self.name);
        Err(match error.error_code {
            // NAME_EXP, CLIENT_REVOKED, KEY_EXPIRED
            1 | 18 | 23 => LoginError::Disabled(principal),
            // C_PRINCIPAL_UNKNOWN, WRONG_REALM
            6 | 68 => LoginError::UnknownPrincipal(principal),
            // S_PRINCIPAL_UNKNOWN
            7 => LoginError::UnknownService(self.with_realm(service)),
            // ETYPE_NOSUPP
            14 => LoginError::NoCommonCipher,
            // PREAUTH_FAILED, BAD_INTEGRITY
            24 | 31 => LoginError::WrongKey(principal),
            // NEVER_VALID, TKT_EXPIRED, TKT_NYV, SKEW. The ticket is only a moment old, so all of
            // these mean that the clocks differ.
            11 | 32 | 33 | 37 => LoginError::ClockSkew,
            code => LoginError::Kdc(code),
        })
    }
}

/// Sends a request to a KDC and reads the reply. Over TCP, each message is preceded by its length
/// (RFC 4120, 7.2.2).
async fn exchange(mut stream: TcpStream, request: &[u8]) -> io::Result<Vec<u8>> {
    let length = u32::try_from(request.len()).map_err(io::Error::other)?;
    stream
        .write_all(&[&length.to_be_bytes(), request].concat())
        .await?;

    let length = stream.read_u32().await? as usize;
    if length > MAX_REPLY_BYTES {
        return Err(io::Error::other("the reply is too long"));
    }

    let mut reply = vec![0; length];
    stream.read_exact(&mut reply).await?;
    Ok(reply)
}

/// Extracts the ticket from a KDC's reply. `secret` is the decrypted part of that reply.
fn to_ticket(request: &KdcReqBody, reply: KdcRep, secret: &[u8]) -> Result<Ticket, LoginError> {
    let secret = asn1::decode_enc_kdc_rep_part(secret)?;
    let is_for_service = request
        .sname
        .as_ref()
        .is_some_and(|name| name.name_string == secret.sname.name_string);
    if secret.nonce != request.nonce || !is_for_service {
        return Err(LoginError::ForeignReply);
    }

    Ok(Ticket {
        encoded: reply.ticket_der,
        session_key: Key::new(secret.key.keytype, secret.key.keyvalue)?,
    })
}

/// Encodes the pre-authentication `PA-ENC-TIMESTAMP`: the current time, encrypted with the
/// principal's key. The numbers 0 and 1 are the ASN.1 tags of its two fields.
fn encrypted_timestamp(key: &Key) -> Result<Vec<u8>, LoginError> {
    let (seconds, microseconds) = util::utc_now_with_micros();
    let seconds = asn1::tlv_ctx(0, &asn1::tlv(TAG_GENERALIZED_TIME, seconds.as_bytes()));
    let timestamp = asn1::tlv_seq(&[seconds, asn1::ctx_int(1, microseconds)].concat());

    let encrypted = encrypt(key, KEY_USAGE_PA_ENC_TIMESTAMP, &timestamp)?;
    Ok(pa_data(
        PADATA_ENC_TIMESTAMP,
        asn1::encode_enc_data(&encrypted),
    ))
}

/// Encodes a `PA-DATA` list with a single entry.
fn pa_data(padata_type: i32, padata_value: Vec<u8>) -> Vec<u8> {
    asn1::tlv_seq(&asn1::encode_pa_data(&PaData {
        padata_type,
        padata_value,
    }))
}

fn encrypt(key: &Key, usage: u32, plaintext: &[u8]) -> Result<EncryptedData, LoginError> {
    let cipher = crypto::encrypt(key.cipher, &key.bytes, usage, plaintext)?;
    Ok(EncryptedData {
        etype: key.cipher as i32,
        kvno: None,
        cipher,
    })
}

/// Encodes the keyed `Checksum` of a request's body, which ties the authenticator to that request.
fn checksum(key: &Key, body: &[u8]) -> Vec<u8> {
    // The checksum type for each cipher is defined in RFC 3962 and RFC 8009.
    let checksum_type = match key.cipher {
        Etype::Aes128CtsHmacSha196 => 15,
        Etype::Aes256CtsHmacSha196 => 16,
        Etype::Aes128CtsHmacSha256128 => 19,
        Etype::Aes256CtsHmacSha384192 => 20,
    };

    let usage = crypto::usage_constant(KEY_USAGE_TGS_REQ_CHECKSUM, CHECKSUM_KEY);
    let mut mac = crypto::hmac_for(
        key.cipher,
        &crypto::dk_for(key.cipher, &key.bytes, &usage),
        body,
    );
    mac.truncate(key.cipher.mac_len());

    let mac = asn1::tlv_ctx(1, &asn1::tlv(TAG_OCTET_STRING, &mac));
    asn1::tlv_seq(&[asn1::ctx_int(0, checksum_type), mac].concat())
}
