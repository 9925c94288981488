# The C types of event_loops.py.

cimport cython

from steps.core.buffers cimport copy, is_equal, read_uint, write_uint32
from steps.core.byte_map cimport ByteMap

ctypedef Py_ssize_t Integer

cdef int _TYPE, _SERVER, _LENGTH, _POSITION, _HEADER, _TABLE_ID, _ROW_FLAGS, _TABLE_BODY
cdef int _UUID, _NUMBER, _COMMIT_TIME, _TIME_BYTES, _SCHEMA_LENGTH, _STATUS_LENGTH, _STATUS
cdef int _QUERY, _XID, _TABLE_MAP, _ROWS_QUERY, _GTID, _PAYLOAD, _INSERT, _UPDATE, _DELETE
cdef int _END_OF_STATEMENT, _NO_FOREIGN_KEY_CHECKS, _CASCADES_LOGGED, _UNCOMPRESSED_SIZE
cdef int _OMIT, _SHOW_UNLOGGED_UPDATES, _SHOW_UNLOGGED_DELETES, _SHOW_REPLACE
cdef int _MAX_TABLES, _MAX_PACKET, _PACKET_HEADER
cdef Integer _INTACT, _ALL_BITS
cdef const unsigned char[::1] _ROW_KINDS, _BEGIN
cdef unsigned int[2048] _CRCS  # Its indexes are not checked, because each is a byte plus a constant.

@cython.locals(crc=Integer)
cdef Integer _crc32(const unsigned char[::1] data, Integer at, Integer stop) except -1 nogil
cdef Integer _crc_of_word(Integer word, Integer row) noexcept nogil
cdef bint _contains(const long long[::1] bounds, Integer number) except -1 nogil


@cython.final
cdef class BlockChecker:
    cdef readonly Integer end, largest, unknown_map
    cdef readonly bint are_wanted
    cdef const unsigned char[::1] _data
    cdef ByteMap _handlings
    cdef long long[::1] _found, _table_ids, _table_handlings
    cdef Integer _checksum, _number, _time, _kept, _expanded, _mapped, _after_integer
    cdef bint _has_handlings, _checks_tables, _has_rows, _has_deleted

    @cython.locals(count=Integer, most=Integer)
    cpdef Integer scan(
        self, Integer at, Integer checksum, Integer limit, const long long[::1] wanted, const long long[::1] shown
    ) except -1
    @cython.locals(is_wanted=bint, has_same_uuid=bint)
    cdef bint _accept(self, Integer first, Integer count, const long long[::1] wanted, const long long[::1] shown) except -1 nogil
    cdef Integer _event_end(self, Integer at, Integer stop) except -1 nogil
    cdef Integer _read_integer(self, Integer at, Integer stop) except -1 nogil
    cdef Integer _read_gtid(self, Integer at, Integer stop) except -1 nogil
    cdef bint _is_ordinary(self, Integer at, Integer stop) except -1 nogil
    cdef bint _is_begin(self, Integer at, Integer stop) except -1 nogil
    cdef bint _read_payload_header(self, Integer at, Integer stop) except -1 nogil
    @cython.locals(is_ordinary=bint)
    cdef bint _has_only_rows(self, Integer at, Integer stop) except -1 nogil
    cdef int _end_statement(self) except -1 nogil
    cdef bint _add_table(self, Integer at, Integer stop) except -1 nogil
    cdef bint _add_rows(self, Integer at, int kind) except -1 nogil


@cython.locals(is_unlogged=bint)
cdef int _reasons_to_show(int kind, int flags, bint follows_delete) noexcept nogil
cdef Integer _accepted_end(const unsigned char[::1] events, Integer at, Integer shortest) except -1 nogil
cdef bint _is_omitted(const unsigned char[::1] events, Integer at, Integer stop, ByteMap handlings) except -1 nogil

@cython.locals(at=Integer, written=Integer, omits_statement=bint, is_of_table=bint)
cpdef Integer rewrite(
    const unsigned char[::1] events,
    unsigned char[::1] target,
    Integer checksum,
    ByteMap handlings,
    bint keeps_text,
    Integer server,
    Integer position,
) except -1

@cython.locals(at=Integer, written=Integer)
cpdef tuple pack(const unsigned char[::1] events, unsigned char[::1] target, Integer sequence)

@cython.locals(at=Integer, written=Integer)
cpdef tuple unpack(const unsigned char[::1] packets, unsigned char[::1] target)
