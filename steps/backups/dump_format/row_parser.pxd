# The C types of row_parser.py.

cimport cython

from steps.core.buffers cimport copy, find, write_uint32

cdef int _HEADER_BYTES, _FULL_PACKET, _NULL, _EOF, _ERROR, _LONGEST_EOF_PACKET, _LINE_DIGITS
cdef int _ESCAPED, _BASE64
cdef int[4096] _DIGIT_PAIRS  # Its indexes are not checked, because each has only 12 bits.


@cython.final
cdef class RowParser:
    cdef public Py_ssize_t length, rows
    cdef readonly bint has_ended
    cdef unsigned char[::1] _source, _lines, _last_packet
    cdef const unsigned char[::1] _kinds
    cdef Py_ssize_t _column, _packet_left, _field_left, _last_length
    cdef int _sequence, _prefix_left, _prefix_shift, _line_digits, _pending, _pending_count
    cdef bint _is_full_packet, _is_last_packet

    @cython.locals(at=Py_ssize_t)
    cpdef Py_ssize_t parse(self, Py_ssize_t stop) except -1
    cdef int _start_packet(self, Py_ssize_t at) except -1 nogil
    cdef Py_ssize_t _take_payload(self, Py_ssize_t at, Py_ssize_t stop) except -1 nogil
    cdef int _take_length_byte(self, Py_ssize_t byte) except -1 nogil
    cdef Py_ssize_t _take_field(self, Py_ssize_t at, Py_ssize_t stop) except -1 nogil
    cdef int _end_field(self) except -1 nogil
    cdef int _write(self, unsigned char byte) except -1 nogil
    cdef int _write_escape(self, unsigned char letter) except -1 nogil
    cdef int _write_escaped(self, Py_ssize_t at, Py_ssize_t stop) except -1 nogil
    cdef int _write_base64(self, Py_ssize_t at, Py_ssize_t stop) except -1 nogil
    cdef int _write_pending(self) except -1 nogil
    cdef int _break_full_line(self) except -1 nogil


cdef Py_ssize_t _encode(
    unsigned char[::1] source, Py_ssize_t at, Py_ssize_t stop, unsigned char[::1] lines, Py_ssize_t to
) except -1 nogil
cdef int _digits_of(int group) noexcept nogil
