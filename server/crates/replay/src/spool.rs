//! A temporary file that grows at its end, and is read at any offset.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};
use std::thread::{self, JoinHandle};

use zooscope_host::file::{read_exact_at, write_all_at};

/// The size of the write buffer. It is small in debug builds, so that the small files of the tests
/// also reach the disk.
const WRITE_BUFFER_BYTES: usize = if cfg!(debug_assertions) {
    32 * 1024
} else {
    2 * 1024 * 1024
};
const PAGE_BYTES: u64 = 16 * 1024;
const CACHED_PAGES: usize = 64;

/// An append-only temporary file. It has no name, so nothing is left behind after a crash. The
/// first error is kept for [`Self::check`].
#[derive(Debug)]
pub(crate) struct Spool {
    file: Arc<File>,
    /// The background thread that is writing the last chunk, and then returns its buffer. Writing
    /// accounts for a quarter of the time of a replay.
    writer: Mutex<Option<JoinHandle<io::Result<Vec<u8>>>>>,
    written: u64,
    unwritten: Vec<u8>,
    failure: OnceLock<io::ErrorKind>,
}

/// Saves system calls for many small reads that are close to each other.
#[derive(Debug)]
pub(crate) struct PageCache<'a> {
    spool: &'a Spool,
    /// The cached pages, each with its offset in the file.
    pages: Vec<(u64, Vec<u8>)>,
    uncached: Vec<u8>,
}

impl Spool {
    pub(crate) fn create(folder: &Path) -> io::Result<Self> {
        Ok(Self {
            file: Arc::new(tempfile::tempfile_in(folder)?),
            writer: Mutex::default(),
            written: 0,
            unwritten: Vec::new(),
            failure: OnceLock::new(),
        })
    }

    /// Appends bytes to the file, and returns the offset at which they start.
    pub(crate) fn append(&mut self, bytes: &[u8]) -> u64 {
        let offset = self.len();
        self.unwritten.extend_from_slice(bytes);

        if self.unwritten.len() >= WRITE_BUFFER_BYTES {
            self.start_writing();
        }
        offset
    }

    fn start_writing(&mut self) {
        let mut buffer = self.finish_writing().unwrap_or_default();
        buffer.clear();
        std::mem::swap(&mut buffer, &mut self.unwritten);

        let file = self.file.clone();
        let offset = self.written;
        self.written += buffer.len() as u64;

        match thread::Builder::new()
            .spawn(move || write_all_at(&file, &buffer, offset).map(|()| buffer))
        {
            Ok(writer) => self.writer = Mutex::new(Some(writer)),
            Err(error) => self.fail(error.kind()),
        }
    }

    /// Waits for the background write, and returns its buffer. Afterwards, [`Self::check`] also
    /// reflects the result of that write.
    pub(crate) fn finish_writing(&self) -> Option<Vec<u8>> {
        let mut writer = self.writer.lock().ok()?;
        let result = writer.take()?.join().ok()?;
        result.inspect_err(|error| self.fail(error.kind())).ok()
    }

    pub(crate) fn len(&self) -> u64 {
        self.written + self.unwritten.len() as u64
    }

    /// Reads `length` bytes from `offset` into `bytes`, replacing its contents. The result is
    /// shorter at the end of the file, and empty after an error.
    pub(crate) fn read(&self, offset: u64, length: u64, bytes: &mut Vec<u8>) {
        self.finish_writing();
        // The first `written` bytes are in the file, and the rest is in `unwritten`. The range can
        // span both.
        let end = offset.saturating_add(length).min(self.len());

        *bytes = vec![0; end.min(self.written).saturating_sub(offset) as usize];
        if let Err(error) = read_exact_at(&self.file, bytes, offset) {
            self.fail(error.kind());
            return bytes.clear();
        }

        let [start, end] = [offset, end].map(|offset| offset.saturating_sub(self.written) as usize);
        bytes.extend_from_slice(self.unwritten.get(start..end).unwrap_or_default());
    }

    pub(crate) fn fail(&self, kind: io::ErrorKind) {
        self.failure.set(kind).ok();
    }

    pub(crate) fn check(&self) -> Result<(), io::ErrorKind> {
        self.failure.get().map_or(Ok(()), |kind| Err(*kind))
    }
}

impl<'a> PageCache<'a> {
    pub(crate) fn new(spool: &'a Spool) -> Self {
        Self {
            spool,
            pages: vec![(u64::MAX, Vec::new()); CACHED_PAGES],
            uncached: Vec::new(),
        }
    }

    pub(crate) fn read(&mut self, offset: u64, length: u64) -> &[u8] {
        let start = offset % PAGE_BYTES;
        if length == 0 || start + length > PAGE_BYTES {
            self.spool.read(offset, length, &mut self.uncached);
            return &self.uncached;
        }

        // Each page has one fixed place in the cache, and evicts the page that was there.
        let (cached, page) = &mut self.pages[(offset / PAGE_BYTES) as usize % CACHED_PAGES];
        if *cached != offset - start {
            *cached = offset - start;
            self.spool.read(*cached, PAGE_BYTES, page);
        }
        page.get(start as usize..(start + length) as usize)
            .unwrap_or_default()
    }
}
