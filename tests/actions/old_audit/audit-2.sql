-- Written by a build with the first format of the audit log. The hashes cover every value.
PRAGMA foreign_keys=OFF;
BEGIN TRANSACTION;
CREATE TABLE log (
    seq INTEGER PRIMARY KEY, audit_id TEXT NOT NULL, at INTEGER NOT NULL, phase TEXT NOT NULL, cluster TEXT NOT NULL,
    who TEXT NOT NULL, subject TEXT NOT NULL, role TEXT, address TEXT, kind TEXT NOT NULL, path TEXT, reason TEXT,
    ticket TEXT, czxid INTEGER, version INTEGER, session INTEGER, plan TEXT, outcome TEXT, detail TEXT, created TEXT,
    images BLOB, prev_hash BLOB NOT NULL, hash BLOB NOT NULL
) STRICT;
INSERT INTO log VALUES(1,'736dfee4678569c6c01e247dcb1a6fd5',1763709412227,'outcome','*','bob','local:bob','admin','127.0.0.1','login',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'done','signed in (static)',NULL,NULL,X'0000000000000000000000000000000000000000000000000000000000000000',X'd21221e9d05cb8f2080c8cce6ba88661e497e86d635bbe04def8b8ef246ef97c');
INSERT INTO log VALUES(2,'939e4b5158a62cade3c6cfd39730247d',1763709412397,'outcome','*','vic','local:vic','viewer','127.0.0.1','login',NULL,NULL,NULL,NULL,NULL,NULL,NULL,'done','signed in (static)',NULL,NULL,X'd21221e9d05cb8f2080c8cce6ba88661e497e86d635bbe04def8b8ef246ef97c',X'28de7c434be07cdf3286d65e632cbdc3fd7ac61bb673d319cc93b1aa0d6c6709');
CREATE TABLE image (
    line INTEGER NOT NULL, place INTEGER NOT NULL, path TEXT NOT NULL, data BLOB NOT NULL, acl TEXT NOT NULL,
    stat TEXT NOT NULL, PRIMARY KEY (line, place)
) STRICT;
CREATE TABLE anchor (seq INTEGER PRIMARY KEY, hash BLOB NOT NULL, file TEXT NOT NULL) STRICT;
CREATE INDEX log_action ON log (audit_id, seq);
CREATE TRIGGER log_kept BEFORE UPDATE ON log BEGIN SELECT RAISE(ABORT, 'the audit log is never changed'); END;
CREATE TRIGGER image_kept BEFORE UPDATE ON image BEGIN SELECT RAISE(ABORT, 'the audit log is never changed'); END;
CREATE TRIGGER anchor_kept BEFORE UPDATE ON anchor BEGIN SELECT RAISE(ABORT, 'the audit log is never changed'); END;
CREATE TRIGGER log_stays BEFORE DELETE ON log
    WHEN OLD.seq > (SELECT coalesce(max(seq), 0) FROM anchor)
    BEGIN SELECT RAISE(ABORT, 'the audit log is never deleted from'); END;
CREATE TRIGGER image_stays BEFORE DELETE ON image
    WHEN OLD.line > (SELECT coalesce(max(seq), 0) FROM anchor)
    BEGIN SELECT RAISE(ABORT, 'the audit log is never deleted from'); END;
CREATE TRIGGER anchor_stays BEFORE DELETE ON anchor BEGIN SELECT RAISE(ABORT, 'the audit log is never deleted from'); END;
COMMIT;
PRAGMA user_version=1;
