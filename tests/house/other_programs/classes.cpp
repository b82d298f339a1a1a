// A library with a C++ interface, or with AS_PROGRAM a program that derives from its classes.
namespace metrics {

struct source {
    virtual ~source();
    virtual int read() const;
    int value = 1;
};
struct named {
    virtual ~named();
    virtual int id() const;
};
/// Its second base and its virtual base need thunks.
struct gauge : virtual source, named {
    int read() const override;
};
struct counter : source, named {
    int id() const override;
};

int count_call() noexcept;
/// Initialised twice unless the library exports its guard variable.
inline int const calls = count_call();

}  // namespace metrics

#ifdef AS_PROGRAM

struct own_gauge : metrics::gauge {};
struct own_counter : metrics::counter {};

int main()
{
    if (metrics::calls != 1)
        return 1;
    metrics::gauge const plain;
    own_gauge const gauge;
    own_counter const counter;
    metrics::source const& source = gauge;
    metrics::named const& named = counter;
    auto const is_gauge = dynamic_cast<metrics::gauge const*>(&source) != nullptr;
    return is_gauge && source.read() == plain.read() && named.id() == 2 ? 0 : 1;
}

#else

int not_exported() { return 2; }

int metrics::count_call() noexcept
{
    static int count = 0;
    return ++count;
}
metrics::source::~source() = default;
int metrics::source::read() const { return value; }
metrics::named::~named() = default;
int metrics::named::id() const { return 1; }
int metrics::gauge::read() const { return not_exported(); }
int metrics::counter::id() const { return not_exported(); }

#endif
