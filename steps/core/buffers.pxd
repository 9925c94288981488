# The compiled form of buffers.py. This is the only code that uses pointers, each after a check of its range.
# It needs a little-endian processor.

from libc.string cimport memchr, memcmp, memcpy


cdef inline int check_range(Py_ssize_t size, Py_ssize_t start, Py_ssize_t stop) except -1 nogil:
    if not 0 <= start <= stop <= size:
        raise IndexError("The range is not within the buffer.")
    return 0


cdef inline Py_ssize_t find(const unsigned char[::1] buffer, int byte, Py_ssize_t start, Py_ssize_t stop) except -1 nogil:
    check_range(buffer.shape[0], start, stop)
    if start == stop:
        return stop
    cdef const unsigned char *found = <const unsigned char *> memchr(&buffer[start], byte, stop - start)
    return stop if found == NULL else found - &buffer[0]


cdef inline Py_ssize_t copy(
    const unsigned char[::1] source, Py_ssize_t start, Py_ssize_t stop, unsigned char[::1] target, Py_ssize_t at
) except -1 nogil:
    check_range(source.shape[0], start, stop)
    check_range(target.shape[0], at, at + stop - start)
    if start < stop:
        memcpy(&target[at], &source[start], stop - start)
    return at + stop - start


cdef inline int is_equal(
    const unsigned char[::1] first, Py_ssize_t start, Py_ssize_t stop, const unsigned char[::1] second, Py_ssize_t at
) except -1 nogil:
    check_range(first.shape[0], start, stop)
    check_range(second.shape[0], at, at + stop - start)
    return start == stop or memcmp(&first[start], &second[at], stop - start) == 0


cdef inline Py_ssize_t read_uint(const unsigned char[::1] buffer, Py_ssize_t at, int size) except -1 nogil:
    check_range(buffer.shape[0], at, at + size)
    cdef const unsigned char *first = &buffer[at]
    cdef Py_ssize_t value = 0
    cdef int index
    for index in range(size):
        value |= <Py_ssize_t> first[index] << 8 * index
    return value


cdef inline int write_uint32(unsigned char[::1] buffer, Py_ssize_t at, Py_ssize_t value) except -1 nogil:
    check_range(buffer.shape[0], at, at + 4)
    cdef unsigned int word = value
    memcpy(&buffer[0] + at, &word, 4)
    return 0
