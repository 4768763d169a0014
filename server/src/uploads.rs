//! Keeps uploaded exports in memory, within `[limits] upload_mib`. A file is dropped when it has
//! not been used for a while.

use std::collections::HashMap;
use std::io::{self, BufReader, Read};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use zooscope_cluster::MemoryBudget;
use zooscope_host::secret::{random_id, sha256};
use zooscope_protocol::action::refusal::FileRefusal;
use zooscope_protocol::tree::compare::Upload;

use crate::tree_file::{self, TreeFile};

const UNUSED_LIFETIME: Duration = Duration::from_secs(30 * 60);
/// Memory is reserved in blocks, which also limits the number of tiny files.
const BLOCK_BYTES: usize = 64 * 1024;
const BLOCKS_PER_MIB: usize = 1024 * 1024 / BLOCK_BYTES;
const ID_BYTES: usize = 16;
const MAX_NAME_CHARS: usize = 255;

#[derive(Debug)]
pub struct Uploads {
    /// The memory budget of the console, which keeps an upload from taking memory that a mirror
    /// needs.
    budget: Arc<MemoryBudget>,
    /// A semaphore with one permit for each free block of memory.
    memory: Arc<Semaphore>,
    files: Mutex<HashMap<String, StoredFile>>,
    /// A random text that goes into each file's ID, so that an ID cannot be used to guess the data
    /// in its file.
    salt: String,
}

#[derive(Debug)]
struct StoredFile {
    file: Arc<TreeFile>,
    /// The subject of the uploader.
    owner: String,
    used: Instant,
}

struct HashingReader<R> {
    input: R,
    hash: Sha256,
}

impl Uploads {
    pub fn new(max_mib: usize, budget: Arc<MemoryBudget>) -> Self {
        Self {
            budget,
            memory: Arc::new(Semaphore::new(max_mib * BLOCKS_PER_MIB)),
            files: Mutex::default(),
            salt: random_id(),
        }
    }

    /// Reads and stores a file. If memory is short, earlier files of the same owner are dropped.
    /// This call blocks.
    ///
    /// The same file from the same owner gets the same ID, so that a repeated command finds its
    /// approved plan.
    pub fn add(
        &self,
        owner: &str,
        name: Option<&str>,
        input: impl Read,
    ) -> Result<Upload, FileRefusal> {
        let mut memory = self
            .reserve_block(owner)
            .ok_or(FileRefusal::UploadMemoryFull { line: 1 })?;

        let hash = Sha256::new_with_prefix(sha256(format!("{}{owner}", self.salt).as_bytes()));
        let mut input = HashingReader { input, hash };

        let mut used_bytes = 0;
        let mut file = tree_file::read(BufReader::new(&mut input), &mut |bytes| {
            used_bytes += bytes;
            while memory.num_permits() * BLOCK_BYTES < used_bytes {
                let Some(block) = self.reserve_block(owner) else {
                    return false;
                };
                memory.merge(block);
            }
            true
        })?;
        file.memory = Some(memory);
        file.name = name.map(|name| name.chars().take(MAX_NAME_CHARS).collect());

        let upload = Upload {
            id: hex::encode(&input.hash.finalize()[..ID_BYTES]),
            path: file.top.clone(),
            cluster: file.cluster.clone(),
            exported_at: file.exported_at,
            znodes: file
                .tree
                .get(&file.top)
                .map_or(0, |top| top.descendants() + 1),
            has_acls: file.has_acls,
            omitted: file.omitted.clone(),
        };
        let stored = StoredFile {
            file: Arc::new(file),
            owner: owner.to_owned(),
            used: Instant::now(),
        };
        let replaced = self.files.lock().insert(upload.id.clone(), stored);
        drop(replaced);

        Ok(upload)
    }

    /// Returns an uploaded file, and extends its lifetime. If `owner` is `None`, the file may
    /// belong to any user.
    pub fn get(&self, id: &str, owner: Option<&str>) -> Result<Arc<TreeFile>, FileRefusal> {
        let mut files = self.files.lock();
        let stored = files
            .get_mut(id)
            .filter(|stored| owner.is_none_or(|owner| owner == stored.owner))
            .ok_or(FileRefusal::NoSuchUpload)?;

        stored.used = Instant::now();
        Ok(stored.file.clone())
    }

    pub fn drop_unused(&self) {
        let is_unused =
            |_: &String, stored: &mut StoredFile| stored.used.elapsed() >= UNUSED_LIFETIME;

        // Freeing a large tree takes time, so it happens after the lock is released.
        let unused: Vec<_> = self.files.lock().extract_if(is_unused).collect();
        drop(unused);
    }

    fn reserve_block(&self, owner: &str) -> Option<OwnedSemaphorePermit> {
        if self.budget.is_tight() {
            return None;
        }

        loop {
            if let Ok(block) = self.memory.clone().try_acquire_owned() {
                return Some(block);
            }
            drop(self.remove_oldest(owner)?);
        }
    }

    /// Removes the oldest file of an owner. Files that a plan or a comparison is using are skipped,
    /// because removing them would free no memory.
    fn remove_oldest(&self, owner: &str) -> Option<StoredFile> {
        let mut files = self.files.lock();
        let (oldest, _) = files
            .iter()
            .filter(|(_, stored)| stored.owner == owner && Arc::strong_count(&stored.file) == 1)
            .min_by_key(|(_, stored)| stored.used)?;

        let oldest = oldest.clone();
        files.remove(&oldest)
    }
}

impl<R: Read> Read for HashingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.input.read(buffer)?;
        self.hash.update(&buffer[..length]);
        Ok(length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Uploads a file that takes more than half a MiB of memory.
    fn add(uploads: &Uploads, owner: &str, path: &str) -> Result<Upload, FileRefusal> {
        let acl = r#"[{"scheme":"world","id":"anyone","permissions":["read"]}]"#;
        let data = "AAAA".repeat(200_000);
        let text = format!(r#"[{{"h":{{"path":"{path}","data":"{data}","acl":{acl}}},"t":[]}}]"#);

        uploads.add(owner, None, text.as_bytes())
    }

    #[test]
    fn full_memory_evicts_only_own_unused_files() {
        let uploads = Uploads::new(1, Arc::new(MemoryBudget::new(None)));
        let full = Err(FileRefusal::UploadMemoryFull { line: 1 });

        let first = add(&uploads, "ann", "/a").unwrap();
        assert_eq!(add(&uploads, "bob", "/b"), full);

        let in_use = uploads.get(&first.id, Some("ann")).unwrap();
        assert_eq!(add(&uploads, "ann", "/b"), full);
        drop(in_use);

        let second = add(&uploads, "ann", "/b").unwrap();
        assert!(uploads.get(&first.id, None).is_err());
        assert!(uploads.get(&second.id, None).is_ok());
        assert!(uploads.get(&second.id, Some("bob")).is_err());
    }

    #[test]
    fn id_depends_on_file_and_owner() {
        let uploads = Uploads::new(4, Arc::new(MemoryBudget::new(None)));
        let id = |owner, path| add(&uploads, owner, path).unwrap().id;

        assert_eq!(id("ann", "/a"), id("ann", "/a"));
        assert_ne!(id("ann", "/a"), id("ann", "/b"));
        assert_ne!(id("ann", "/a"), id("bob", "/a"));
    }
}
